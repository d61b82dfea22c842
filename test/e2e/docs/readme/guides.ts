/**
 * Guides that cannot be pasted into one shell, because they span several hosts, use system paths or assume
 * existing data. Each script runs the guide's own code blocks, with local addresses and paths substituted.
 */
import { CodeBlocks } from "../../../framework/document-session.ts";
import type { Document } from "./documents.ts";

/** `start` runs a server on the directory `data` and waits until it is healthy. `stop` shuts it down. */
const serverFunctions = `ready() {
  server=$!
  until curl -sf 127.0.0.1:2379/health > /dev/null; do kill -0 $server; sleep 0.2; done
}
start() {
  etclite --data-dir data --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \\
    --listen-peer-urls http://127.0.0.1:2380 --initial-advertise-peer-urls http://127.0.0.1:2380 \\
    --initial-cluster default=http://127.0.0.1:2380 "$@" 2>> server.log &
  ready
}
stop() { kill $server; wait $server || true; }
`;

/** Supplies the password to the prompts of every `etclite ctl` command in `commands`. */
const withPassword = (password: string, commands: string): string =>
  commands.replace(/^(?:\w+=\S+ )?etclite ctl/gm, `printf '${password}\\n${password}\\n' | $&`);

/**
 * Linux sends from 127.0.0.1 to every loopback address, so member certificates must also list that address.
 */
const certificates = (page: CodeBlocks): string =>
  page.take("openssl req -x509").replace("IP:10.0.0.$i", "$&,IP:127.0.0.1");

function tls(page: CodeBlocks): string {
  const script = `${certificates(page)}
for name in server member; do cp node1.crt $name.crt; cp node1.key $name.key; done
${page.take("--cert-file").trimEnd()} 2> server.log &
export ETCDCTL_ENDPOINTS=https://etcd.example:2379 ETCDCTL_CACERT=ca.crt
until etclite ctl --cert app.crt --key app.key put greeting hello; do kill -0 $!; sleep 0.2; done
etclite ctl --command-timeout 2s get greeting || echo rejected
curl -sf http://etcd.example:2379/version || echo no plaintext`;
  return script.replaceAll("etcd.example", "127.0.0.1").replaceAll("//0.0.0.0", "//127.0.0.1");
}

function tokens(page: CodeBlocks): string {
  /** In these blocks, "..." stands for the member's other flags. */
  const restart = (excerpt: string) =>
    `stop\n${page.take(excerpt).replace(/^etclite (.*) \.\.\.$/m, "start $1")}`;
  const setup = page.take("user add root", "role add app", "user add alice", "auth enable", "--user alice");
  const script = `${serverFunctions}umask 077
start
${withPassword("old", setup)}
etclite ctl --user alice:old put /elsewhere 1 || true
etclite ctl get /app/greeting || true
${restart("--auth-token-persistent")}
etclite ctl --user alice:old get /app/greeting
${restart("--auth-token=file:")}
${withPassword("new", page.take("user passwd root"))}
unset ETCDCTL_AUTH_JWT_TOKEN
etclite ctl --user root:new user list`;
  return script
    .replaceAll("/etc/etclite/", "")
    .replaceAll("install -o etclite", 'install -o "$(id -u)"')
    .replace("MEMBER-URL", "127.0.0.1:2379");
}

/**
 * Stand-ins for the commands of a Debian host, and a configuration file. The systemd suite runs the restores
 * on the real package.
 */
const debianHost = `mkdir -p etc lib/data backups/continuous
cat > etc/etclite.yml <<END
data-dir: lib/data
backup-to: backups/continuous
backup-delay: 1s
listen-client-urls: http://127.0.0.1:2379
advertise-client-urls: http://127.0.0.1:2379
listen-peer-urls: http://127.0.0.1:2380
initial-advertise-peer-urls: http://127.0.0.1:2380
initial-cluster: default=http://127.0.0.1:2380
END
launch() { : > server.log; etclite --config-file etc/etclite.yml 2>> server.log & server=$!; }
ready() { until curl -sf 127.0.0.1:2379/health > /dev/null; do kill -0 $server; sleep 0.2; done; }
systemctl() {
  case $1 in
    start | enable) launch; ready ;;
    stop | disable) kill $server; wait $server || true ;;
  esac
}
runuser() { shift 3; "$@"; }
journalctl() { tail -n 20 server.log; }
install() { mkdir -p lib/data; }
show() { echo "$1: $(etclite ctl get a --print-value-only)"; }
write() {
  revision=$(etclite ctl put a "$1" -w fields | sed -n 's/^"Revision" : //p')
  until etclite utl backups --from backups/continuous | grep -q " to $revision,"; do sleep 0.5; done
}
`;

const withLocalPaths = (script: string): string =>
  script
    .replace(/\/etc\/etclite\b/g, "etc")
    .replaceAll("/var/lib/etclite", "lib")
    .replaceAll("/var/backups/etclite", "backups");

function disasterRecovery(page: CodeBlocks): string {
  /** Starts the member on an image of its disk from before the last write. */
  const rollBack = `write 1
systemctl stop; cp -a lib/data image; systemctl start
write later
systemctl stop; rm -r lib/data; mv image lib/data
launch
until grep -q to-keep-this-data server.log; do kill -0 $server; sleep 0.2; done`;

  const script = `${debianHost}systemctl start
write 1
etclite ctl snapshot save backups/snapshot.db
${page.take("ctl status", "journalctl")}
${page.take("systemctl disable", "utl restore --config-file", "utl check")}show restored
write 2
${page.take("systemctl disable", "utl snapshot restore", "utl check")}show 'from the snapshot'
write 1
${page.take("--write-out table")}systemctl stop
${page.take("force-new-cluster")}show forced
${rollBack}
${page.take("--replace")}ready; show replaced
${rollBack}
${page.take("keep-data")}ready; show kept`;
  return withLocalPaths(script);
}

/**
 * The member has neither a backup nor a snapshot of its stop, and halts because its database and a late frame
 * of its WAL are corrupt.
 */
function corruption(page: CodeBlocks): string {
  const script = `${debianHost}sed -i '/^backup-/d' etc/etclite.yml
echo 'recovery: manual' >> etc/etclite.yml
systemctl start
for value in kept corrupt-frame after-the-gap; do etclite ctl put a $value; done
systemctl stop
: > lib/data/member/snap/db
dd if=/dev/zero of=lib/data/member/snap/etclite/store/store.db bs=4096 count=1 conv=notrunc
LC_ALL=C sed -i s/corrupt-frame/CORRUPT-FRAME/ lib/data/member/wal/*.wal
launch
until grep -q 'member halted by corruption' server.log; do kill -0 $server; sleep 0.2; done
${page.take("systemctl stop", "ctl status")}show repaired
${page.take("alarm disarm")}`;
  return withLocalPaths(script);
}

/** The real etcd serves what `age` and `etcdutl` have recovered. */
function encryption(page: CodeBlocks): string {
  const get = (server: string) => `${server} 2>> server.log &
ready
etcdctl get greeting --print-value-only | sed 's/^/${server.split(" ")[0]}: /'
stop`;
  return `${serverFunctions.replaceAll("2379", "8379")}${page.take("mktemp", "keygen > backup.key", "utl restore", "mv backup.key", "cat new.key old.key")}
grep -r -l -e greeting -e hello backups || echo no plaintext
etclite utl backups --from backups -w table
${page.take("age --decrypt")}
${get("etcd --data-dir plain.etcd")}
${get("etclite --name default --data-dir restored.etcd")}
etclite utl snapshot status "$(ls backups/*/snapshot-*.db | tail -n 1)" || true
age --decrypt --identity new.key "$(ls backups/*/snapshot-*.db | head -n 1)" > /dev/null || true`;
}

function auditLog(page: CodeBlocks): string {
  return `${serverFunctions}start --audit-log audit.log
etclite ctl user add root:secret
etclite ctl auth enable
etclite ctl put denied value || true
export ETCDCTL_USER=root:secret
etclite ctl put /config/db postgres://db1
until grep -q /config/db audit.log && grep -qs refused audit.denied.log; do sleep 0.2; done
${page.take("/config/db\n")}
cp audit.log a.log; touch b.log c.log
${page.take("--audit-log a.log")}
${page
  .take("jq -c")
  .replace("/var/log/etclite/", "")
  .replace(/"20\d\d-/, '"2000-')}`;
}

/**
 * etclite's export supplies the etcd data directory. The `clients` suite migrates the data of a real etcd.
 */
function moving(page: CodeBlocks): string {
  const script = `${serverFunctions}etcdctl() { etclite ctl "$@"; }
start
etcdctl put greeting hello
${page.take("endpoint status", "endpoint hashkv")}
stop
mv data /var/lib/etcd
${page.take("utl export")}
rm -r /var/lib/etcd; mv /var/lib/etcd.back /var/lib/etcd
${page.take("utl import")}
mv /var/lib/etclite/data data
start
etcdctl get greeting
cd /var/lib/etcd
${page.take("snapshot restore")}
etclite utl check --data-dir NEW-DATA-DIR`;
  return script.replaceAll("/var/lib/", "");
}

/** Python writes kine's rows. The `kubernetes` suite imports the data of a real kine. */
function kine(page: CodeBlocks): string {
  const script = `${serverFunctions}python3 -c "
import sqlite3
sqlite3.connect('state.db').executescript('''
CREATE TABLE kine (id INTEGER PRIMARY KEY, name, created, deleted, create_revision, prev_revision, lease, value);
INSERT INTO kine VALUES (1, 'compact_rev_key', 1, 0, 0, 0, 0, NULL), (42, 'greeting', 1, 0, 0, 0, 0, 'hello');
''')"
echo "data-dir: data" > etclite.yml
${page.take("state.db --to", "snapshot restore").replace(/^chown .*/m, "")}
start
etclite ctl get greeting -w fields`;
  return script.replaceAll(/\/(var\/lib|etc)\/\S+\//g, "");
}

function grpcProxy(page: CodeBlocks): string {
  const commands = page
    .take("grpc-proxy start")
    .replace(/^etcdctl (.*)\n/m, "etclite ctl $1 > events &\n")
    .replace(
      "\netclite ctl",
      " 2> proxy.log &\nuntil curl -sf 127.0.0.1:23790/health; do kill -0 $!; sleep 0.2; done$&",
    );
  return `unset ETCDCTL_ENDPOINTS
${commands}until grep -s -A2 -m1 PUT events; do kill -0 $!; etclite ctl --endpoints 127.0.0.1:2379 put /config/a 1; sleep 0.2; done`
    .replaceAll("23790", "12379")
    .replace(/10\.0\.0\.\d/g, "127.0.0.1");
}

function browsers(page: CodeBlocks): string {
  return `${page.take("/v3/kv/put").trimEnd()} > events &
${page.write("socket.mjs", "new WebSocket")}node socket.mjs > messages &
until grep -qs again events && grep -qs again messages; do etclite ctl put greeting again; sleep 0.2; done
cat events messages`;
}

function testing(page: CodeBlocks): string {
  const install = new CodeBlocks("docs/clients/embedding.md")
    .take("npm run pack")
    .replaceAll("my-app", "my-tests");
  return `${install}${page.write("greeting.test.mjs", "node:test")}${page.take("node --test")}
${page.write("failover.mjs", "// failover.mjs")}${page.take("node failover.mjs")}
${page.write("keys.yml", "/config/port")}${page.take("--seed keys.yml", "dev kill leader")}
cp -r ../etclite/examples/testing/. .
(cd go; ${page.take("go mod init")})
(cd python; ${page.take("python3 -m venv")})
cd java
${page.take("mvn test")}`;
}

/** The test server already has the role and the database that the guide creates. */
function sharedLog(page: CodeBlocks): string {
  const script = `cp "$DATABASE_CA" db-ca.crt
psql --host db.example.com --username postgres --command 'DROP DATABASE etclite' --command 'DROP ROLE etclite'
${page.take("CREATE ROLE", "member list", "rm -r m1.etcd", "12379 etclite ctl get", "pg_dump")}
etclite ctl put greeting mistake
${page.take("kill $m1 $m2 &&", "pg_restore", "mark-restored", "; start 2")}
etclite ctl get greeting --print-value-only | sed 's/^/restored: /'
${page.take("snapshot restore", "--force-new-cluster")}
url="$url&schema=moved"
start 3
ETCDCTL_ENDPOINTS=127.0.0.1:32379 etclite ctl get greeting --print-value-only | sed 's/^/moved: /'`;
  return script.replace("@db.example.com", "@127.0.0.1:'$PGPORT'").replaceAll("db.example.com", "127.0.0.1");
}

export const guides: readonly Document[] = [
  {
    path: "docs/operations/shared-log.md",
    workDir: "empty",
    hasPostgres: true,
    hasOwnServer: true,
    script: sharedLog,
    notRun: { "--replicas=0": "the chart suite runs it", "--replicas=2": "the chart suite runs it" },
    expected: {
      "a restore undoes a later write": /^restored: hello again$/m,
      "both members are listed": /(?:^\w+, started, m[12], .*\n){2}/m,
      "a member without data reads the write that it missed": /^ok\ngreeting\nhello again$/m,
      "a member's cache becomes a Raft cluster": /^greeting\nhello again\nreplication\nraft$/m,
      "a new log starts from the snapshot": /^moved: hello again$/m,
    },
  },
  {
    path: "docs/operations/tls.md",
    workDir: "empty",
    script: tls,
    notRun: {
      "etclite rotate\n": "the hosts suite runs it",
      "app-new": "the hosts suite runs it",
      "rotate --finish": "the hosts suite runs it",
      "rotate --evict": "the hosts suite runs it",
      "install -g etclite": "the hosts suite runs it",
      "openssl pkcs12": "the browser suite runs it",
      pk12util: "the browser suite runs it",
    },
    expected: {
      "only a client with a certificate is served": /^OK$[\s\S]*^rejected$/m,
      "a client without TLS is rejected": /^no plaintext$/m,
    },
  },
  {
    path: "docs/operations/authentication.md",
    workDir: "empty",
    script: tokens,
    expected: {
      "the user writes and reads its key": /^\/app\/greeting\nhello$/m,
      "the user is limited to the granted permissions": /^Error: etcdserver: permission denied$/m,
      "a client without a user is rejected": /user name is empty/,
      "the new root password works": /Password updated\nalice\nroot$/m,
    },
  },
  {
    path: "docs/operations/encryption.md",
    workDir: "empty",
    tools: ["age", "etcd", "etcdctl", "etcdutl"],
    hasOwnServer: true,
    script: encryption,
    notRun: { luksFormat: "needs a spare partition, device-mapper and a TPM" },
    expected: {
      "the backup is intact and has no plaintext": /^All \d+ files are intact\.$[\s\S]*^no plaintext$/m,
      "the listing shows both keys after the rotation":
        / 2 snapshots, .*, key (\w{16}) and key (?!\1)\w{16}$/m,
      "etclite serves the restored key": /^etclite: hello$/m,
      "etcd serves the decrypted snapshot": /^etcd: hello$/m,
      "an encrypted snapshot file is recognized": /^Error: \S+ is encrypted: /m,
      "the new key does not decrypt the old snapshot": /^age: error: no identity matched/m,
    },
  },
  {
    path: "docs/operations/audit-log.md",
    workDir: "empty",
    script: auditLog,
    expected: {
      "the server and the files both name the author": /(?:^ +2 .* root 127\.0\.0\.1:\d+ .*\n){2}/m,
      "the denial is listed": /"refused":"etcdserver: user name is empty"/,
    },
  },
  {
    path: "docs/operations/upgrading.md",
    workDir: "empty",
    hasServer: true,
    script: (page) => page.take("snapshot save", "endpoint hashkv"),
    notRun: {
      "systemctl stop etclite": "needs systemd; the systemd suite runs it",
      "docker compose kill": "needs Docker; the docker suite runs it",
    },
    expected: {
      "a snapshot is saved": /^Snapshot saved at before\.db$/m,
      "the member reports its hash": /^http:\S+, \d+, 1$/m,
    },
  },
  {
    path: "docs/operations/migrating-from-etcd.md",
    workDir: "empty",
    script: moving,
    expected: {
      "a key survives the export and the import": /^greeting\nhello$/m,
      "the database file is restored": /^no problems found$/m,
    },
  },
  {
    path: "docs/operations/migrating-from-kine.md",
    workDir: "empty",
    script: kine,
    notRun: {
      "systemctl stop k3s": "needs k3s",
      "--password-file": "needs PostgreSQL; the kubernetes suite runs such a command",
    },
    expected: { "a key keeps its revision": /^"ModRevision" : 42\n"Version" : 1\n"Value" : "hello"$/m },
  },
  {
    path: "docs/operations/disaster-recovery.md",
    workDir: "empty",
    script: disasterRecovery,
    expected: {
      "the continuous backup is restored": /^Restored .*[\s\S]*^no problems found$[\s\S]*^restored: 1$/m,
      "the snapshot is restored": /^from the snapshot: 1$/m,
      "a forced member serves": /^\w+, started, default, .*\nforced: 1$/m,
      "a stale member takes the backup": /^replaced: later$/m,
      "a stale member keeps its data": /^kept: 1$/m,
    },
  },
  {
    path: "docs/operations/corruption.md",
    workDir: "empty",
    script: corruption,
    notRun: { "docker compose stop": "the docker suite runs it", "docker stop": "the docker suite runs it" },
    expected: {
      "the repair reports its loss":
        /^rebuilt the database from the WAL; .*\nlost writes, if any, after revision 2: /m,
      "the member serves the earlier writes": /^No problems\. .*\nrepaired: kept$/m,
      "the old version of a key is compacted": /^compacted revision \d+$/m,
    },
  },
  {
    path: "docs/operations/grpc-proxy.md",
    workDir: "empty",
    hasServer: true,
    script: grpcProxy,
    expected: { "a watch receives events through the proxy": /^PUT\n\/config\/a\n1$/m },
  },
  {
    path: "docs/clients/http-api.md",
    workDir: "empty",
    hasServer: true,
    needsNewNode: true,
    script: browsers,
    expected: {
      "a value is returned as text": /"value":"grüß dich"/,
      "the transaction succeeds": /"succeeded":true/,
      "the lock is acquired": /"key":"job\/[0-9a-f]+"/,
      "the delete returns the previous value": /"prev_kvs":.*"value":"hello"/,
      "the HTTP watch receives an event": /"events":.*"value":"again"/,
      "the WebSocket receives an event": /value: 'again'/,
    },
  },
  {
    path: "docs/clients/testing.md",
    workDir: "clone",
    needsNewNode: true,
    hasOwnServer: true,
    script: testing,
    notRun: { "cargo init": "needs protoc and a long Rust build" },
    expected: {
      "the seed is written": /^\/config\/color\nblue$/m,
      "the cluster survives the loss of its leader":
        /^m\d is killed\nm\d\ngreeting\nhello\nall members are restored$/m,
      "the JavaScript test passes": /^\S+ pass 1$/m,
      "a test replaces the leader": /^m\d replaced m\d\nblue$/m,
      "the Go test passes": /^ok\s+greeting\s/m,
      "the Python test passes": / 1 passed/,
      "the Java test passes": /Tests run: 1, Failures: 0, Errors: 0/,
    },
  },
];

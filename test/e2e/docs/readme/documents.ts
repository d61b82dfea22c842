/**
 * The documents whose code blocks are executed, and the expected output. Patterns may match in any order,
 * because servers and watches print concurrently.
 */
import type { CodeBlocks } from "../../../framework/document-session.ts";
import type { ToolName } from "../../../framework/tools.ts";
import { guides } from "./guides.ts";

export interface Document {
  readonly path: string;
  /** The working directory: a clone of the repository, or an empty directory with the binary in PATH. */
  readonly workDir: "clone" | "empty";
  /** The document assumes a server running on port 2379. */
  readonly hasServer?: true;
  /**
   * The document starts a server to try its commands on. It must work beside a real cluster on port 2379, in
   * a shell with that cluster's variables.
   */
  readonly hasOwnServer?: true;
  /**
   * The document assumes a PostgreSQL server with TLS. `PGPORT` has its port, and `DATABASE_CA` its CA file.
   */
  readonly hasPostgres?: true;
  /** The document may require a newer Node version than the host has. */
  readonly needsNewNode?: true;
  /** Tools that the document expects in PATH. */
  readonly tools?: readonly ToolName[];
  /** Builds the script from the document's blocks. By default, all blocks run verbatim and in order. */
  readonly script?: (page: CodeBlocks) => string;
  /** An excerpt of each `sh` block that `script` omits, with the reason. */
  readonly notRun?: Readonly<Record<string, string>>;
  readonly expected: Readonly<Record<string, RegExp>>;
}

/** Overwrites one key until a write fails. The maintenance guide recovers from that state. */
const fillQuota = `head -c 1000000 /dev/zero | tr '\\0' x > value
while etclite ctl put big < value; do :; done`;

/** Writes the keys whose sizes the console's guide shows. */
const fillApp = `put() { head -c "$2" /dev/zero | tr '\\0' x | etclite ctl put "$1"; }
for version in 1 2 3 4 5; do put /app/config/all 20000; done
for user in ada bob cy; do put /app/users/$user 10000; done
put /app/jobs/1 50000
etclite ctl del /app/jobs/1`;

/**
 * The README runs both servers in the foreground. Here `npm start` keeps running on the default ports, so the
 * executable gets those of an example server. Each is sent the README's requests.
 */
function readme(page: CodeBlocks): string {
  const requests = page.take("kv/put");
  const executable = `unset ETCDCTL_ENDPOINTS
${page.write("edge.yml", "# edge.yml")}cat >> edge.yml <<END
listen-client-urls: http://localhost:2379
advertise-client-urls: http://localhost:2379
listen-peer-urls: http://localhost:8380
END
${page.take("--config-file edge.yml").trimEnd()} 2> edge.log &
until curl -sf -o /dev/null http://localhost:2379/health; do kill -0 $!; sleep 0.2; done
ls -d gateway-1.etcd/member
${requests}`;
  return page.take("npm start") + requests + page.take("npm test") + executable.replaceAll("2379", "8379");
}

/** The watch runs in the background, so the script waits for its last event in the session's log. */
function gettingStarted(page: CodeBlocks): string {
  return `${page.take("--no-aot", "mkdir")}${page.write("etclite.yml", "# etclite.yml")}
${page.take("ctl get greeting", "--rev=1")}
until grep -qx 'good morning' "$OLDPWD/output.log"; do kill -0 $!; sleep 0.2; done
${page.take("curl", "etclite run")}`;
}

function embedding(page: CodeBlocks): string {
  const files = ["hello", "job", "workers", "mounted", "threaded"].map((name) => `${name}.mjs`);
  return `${page.take("npm run pack", "npx etclite run")}
${files.map((file) => page.write(file, `// ${file}`)).join("")}
${page.take("node hello.mjs", "node workers.mjs", "node mounted.mjs", "kill $!", "node threaded.mjs")}`;
}

/** The first three install the dependencies, and build the binary that the other documents use. */
export const documents: readonly Document[] = [
  {
    path: "README.md",
    workDir: "clone",
    script: readme,
    notRun: { "npm run pack": "the package suite runs it" },
    expected: {
      "npm start reports the installation": /^Installing dependencies.* done in \d+ s$/m,
      "npm start prints the console URL": /http:\/\/127\.0\.0\.1:\d+\/console/,
      "the executable uses the file's data directory": /^gateway-1\.etcd\/member$/m,
      "the write has the README's output": /\{"header":\{.*,"revision":"2",.*\}\}$/m,
      "the read has the README's output, from both servers":
        /(?:\{"header":\{.*\},"kvs":\[\{"key":"greeting",.*,"value":"hello"\}\],"count":"1"\}\n[\s\S]*){2}/,
      "npm test passes": /^This was the fast tier.*\n(?:\d+ skipped\n)?[1-9]\d* passed, 0 failed$/m,
    },
  },
  {
    path: "docs/getting-started.md",
    workDir: "clone",
    hasOwnServer: true,
    script: gettingStarted,
    expected: {
      "the binary prints its version": /^etclite Version: /m,
      "a key is written and read": /^OK\ngreeting\nhello$/m,
      "a watch reports past and new events": /^PUT\ngreeting\nhello\n(?:OK\n)?PUT\ngreeting\ngood morning$/m,
      "curl reads the key": /"key":"greeting",.*"value":"good morning"/,
    },
  },
  {
    // Getting started leaves a JIT build. This page makes the default build for the remaining documents.
    path: "docs/operations/installation.md",
    workDir: "clone",
    script: (page) => page.take("dist/etclite --version", "--target"),
    notRun: {
      "tar -xzf": "the newcomer suite runs it",
      "apt install": "needs a release, whose package the systemd suite installs",
      ReadWritePaths: "the systemd suite runs it",
      "skopeo copy": "needs a registry",
      "docker load": "needs Docker",
    },
    expected: { "the binary names its build": /^etclite Build: /m },
  },
  {
    path: "docs/operations/clustering.md",
    workDir: "empty",
    hasOwnServer: true,
    script: (page) =>
      page.write("n1.yml", "# n1.yml") + page.take("n3.yml", "member add", "member promote", "member remove"),
    notRun: { "etclite join": "the hosts suite runs it" },
    expected: {
      "a learner is added": /^Member +\w+ added as learner to cluster/m,
      "the learner is promoted": /^Member +\w+ promoted in cluster/m,
      "the member is removed": /^Member +\w+ removed from cluster/m,
    },
  },
  {
    path: "docs/operations/backup.md",
    workDir: "clone",
    hasOwnServer: true,
    expected: {
      "the backup lists recovery points": /^\S+ to \S+: revisions \d+ to \d+, 1 snapshot, /m,
      "the drill passes":
        /^recovery point: .*\nwritten by: default on .*\nkeys: 0\n[\s\S]*^the drill has passed$/m,
      "the history of a key shows its deletion": /^ +4 .* deleted$/m,
      "the preceding revision is restored":
        /, revision 3 [\s\S]*^First change not restored, .*: delete_range:<[\s\S]*^greeting\ngood morning$/m,
      "the backup files are intact": /^All \d+ files are intact\.$/m,
      "the replaced history is removed": /^Replaced: timeline [\s\S]*^Removed: timeline /m,
      "a snapshot is saved and readable": /^Snapshot saved at backup\.db$[\s\S]*│ +3\.7\.0 │/m,
      "the restored data directory is intact": /^no problems found$/m,
      "the script keeps a backup": /^000001-\d{4}-\d\d-\d\dT\d\d-\d\d-\d\dZ\.db$/m,
      "an empty server restores the key": /^greeting\ngood morning\n.*"restored the backup/m,
      "the log has the recovery point": /"restored the backup; .*"bumped-to":200000000\d/,
    },
  },
  {
    path: "docs/operations/maintenance.md",
    workDir: "empty",
    hasOwnServer: true,
    script: (page) => `${page.take("put color red", "--rev=2", "-w fields")}
${fillQuota}
${page.take("alarm list", "alarm disarm", "endpoint hashkv", "utl hashkv", "utl check")}`,
    expected: {
      "compaction removes the old version and keeps the current one":
        /^compacted revision 3\nError: etcdserver: mvcc: required revision has been compacted\ncolor\ngreen$/m,
      "the size and the space in use are reported": /^"DBSize" : \d+\n"DBSizeInUse" : \d+$/m,
      "the member is defragmented": /^Finished defragmenting etcd member/m,
      "the quota is exceeded":
        /^Error: etcdserver: mvcc: database space exceeded\nmemberID:\d+ alarm:NOSPACE$/m,
      "writes are accepted again":
        /^compacted revision \d+\nFinished defragmenting.*\nmemberID:\d+ alarm:NOSPACE\nOK$/m,
      "a snapshot is saved": /^Snapshot saved at snapshot\.db$/m,
      "the snapshot has the member's hash": /^http:\S+, (\d+), (\d+)$[\s\S]*^\1, \2, \d+$/m,
      "the data directory is intact": /^no problems found$/m,
    },
  },
  {
    path: "docs/operations/monitoring.md",
    workDir: "empty",
    hasServer: true,
    script: (page) => page.take("ctl status\n", "--wait", "/readyz"),
    expected: {
      "the status has no problems": /^No problems\./m,
      "the member is ready": /^\[\+\]linearizable_read ok$/m,
    },
  },
  {
    path: "docs/operations/memory.md",
    workDir: "empty",
    hasServer: true,
    expected: {
      "the limit and the use are reported":
        /^etclite_memory_(?:limit|used)_bytes \d[\s\S]*^etclite_memory_(?:limit|used)_bytes \d/m,
      "the memory of clients is reported by kind": /^etclite_admission_bytes\{kind="state"\} \d/m,
    },
  },
  {
    path: "docs/clients/console.md",
    workDir: "empty",
    hasServer: true,
    script: (page) => `${fillApp}\n${page.take("ls --size")}`,
    expected: {
      "the sizes include old versions and deleted keys":
        /^ +1 +20 kB +100 kB +5 +\/app\/config\/\n +0 +0 B +50 kB +1 +\/app\/jobs\/\n.*\n +4 +50 kB +180 kB +9 +\(total\)$/m,
    },
  },
  {
    path: "docs/clients/embedding.md",
    workDir: "clone",
    needsNewNode: true,
    script: embedding,
    notRun: { "bun run pack": "the clone suite runs it", "deno task pack": "the clone suite runs it" },
    expected: {
      "a Hono application serves the store": /"value":"hello"\}\],"count":"1"\}/,
      "a job runs in one worker, and then in another": /^(process \d+ runs the job\n){3}/m,
      "a member runs in a worker thread": /^revision 2$/m,
      "an application runs an embedded server": /^hello\nput app\/a 1\nhttp:\/\/127\.0\.0\.1:\d+$/m,
    },
  },
  ...guides,
];

import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { request } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { readHostConfig } from "../../../src/cmd/etcdctl/host-config.ts";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { decodeJoinToken } from "../../../src/cmd/init/join-token.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import {
  applyEdits,
  formatMembers,
  parseMembers,
  readMembersRecord,
  writeMembersRecord,
} from "../../../src/server/known-members.ts";
import {
  encodeChecked,
  generateSecret,
  issueFromSecret,
  readSecrets,
  tokenKeyOf,
} from "../../../src/transport/tls/cluster-secret.ts";
import { exec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { sourceCommand } from "../../framework/source-server.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-secret-"));
after(() => rmSync(root, { recursive: true, force: true }));

function secretFile(text = generateSecret()): string {
  const file = join(mkdtempSync(join(root, "s-")), "secret");
  writeFileSync(file, text, { mode: 0o600 });
  return file;
}

const issueFor = (
  file: string,
  user: string,
  side: "client" | "peer" = "client",
  untilMs = Date.now() + 100 * 86_400_000,
) => issueFromSecret(file, side, { name: { CN: user }, usages: ["clientAuth"], untilMs });

describe("a cluster secret file", () => {
  it("gives the keys that Python's cryptography package derives", async () => {
    const secret = new Uint8Array(32).fill(7);
    assert.equal(
      Buffer.from(tokenKeyOf(secret)).toString("hex"),
      "f33b812a8034a3e5f9eec53f06214662fa6174aaa61e03fb9a5496d65ec4ff34",
    );
    const { ca } = await issueFor(secretFile(encodeChecked("etclite-secret-1:", secret)), "app");
    const { subject, publicKey } = new X509Certificate(ca[0]!);
    assert.deepEqual(
      [subject, publicKey.export({ format: "jwk" }).x],
      ["CN=etclite client CA 299a90f20420", "pmnCtOQ_jOBpa-yIEmjtkqK2uObO696qeuS1XMwA_rI"],
    );
  });

  it("is rejected with a remedy, and without its contents", async () => {
    const secret = generateSecret();
    const open = secretFile(secret);
    chmodSync(open, 0o644);
    for (const [path, message] of [
      [secretFile(secret.slice(0, -3)), /truncated .* line 1.*copy it/],
      [secretFile(`${secret}a password\n`), /line 2/],
      [secretFile("# comment\n"), /is empty: copy it/],
      [join(root, "missing"), /ENOENT.*copy it/],
      [secret, /not the secret itself/],
      ...(process.platform === "win32" ? [] : ([[open, /chmod 600/]] as const)),
    ] as const) {
      await assert.rejects(
        readSecrets(path),
        (error: Error) => message.test(error.message) && !error.message.includes(secret.slice(20, 40)),
      );
    }
  });
});

describe("init and join", () => {
  const { binary, leadingArgs = [] } = sourceCommand();
  const run = (host: string, args: string, input = "") =>
    exec(binary, [...leadingArgs, ...args.split(" "), `--config-file=${join(root, host, "etclite.yml")}`], {
      input,
      env: { ...cleanEnvironment(), XDG_CONFIG_HOME: join(root, `${host}.home`) },
    });
  const read = (host: string, name: string) => readFileSync(join(root, host, name), "utf8");

  it("give two hosts one secret, and overwrite nothing", { timeout: 120_000 }, async () => {
    const { stdout: token } = await run("a", "init a=127.0.0.1 b=192.0.2.1:4000");
    const secret = read("a", "cluster-secret");
    assert.equal((await run("a", "init a=127.0.0.1 b=192.0.2.1:4000")).stdout, token);
    assert.match((await run("a", "init")).stderr, /refusing to overwrite/);
    assert.match((await run("b", "join --name b", token.slice(0, -9))).stderr, /truncated.*utl join-token/);
    mkdirSync(join(root, "b/b.etcd/member/snap/etclite/store"), { recursive: true });
    writeFileSync(join(root, "b/b.etcd/member/snap/etclite/store/store.db"), "keys");
    assert.match(
      (await run("b", "join --name b", token)).stderr,
      /data of an existing member: move it aside/,
    );
    assert.deepEqual(readdirSync(join(root, "b")), ["b.etcd"]);
    assert.equal((await run("c", "join --name b --address 192.0.2.1", token)).status, 0);
    assert.deepEqual([read("a", "cluster-secret"), read("c", "cluster-secret")], [secret, secret]);
    assert.match(read("c", "etclite.yml"), /^advertise-client-urls: https:\/\/192.0.2.1:4000$/m);
  });

  it("quote a string that the server would read as a boolean", { timeout: 120_000 }, async () => {
    const { stdout: token } = await run("quoted", "init n=127.0.0.1 b=192.0.2.1");
    assert.match(read("quoted", "etclite.yml"), /^name: "n"$/m);

    await run("updated", "join --name b --address 192.0.2.1", token);
    appendFileSync(join(root, "quoted", "etclite.yml"), 'recovery: "off"\n');
    await run("updated", "join", (await run("quoted", "utl join-token")).stdout);
    assert.match(read("updated", "etclite.yml"), /^recovery: "off"$/m);
  });

  it("update a configured host, and keep its own settings and its old key", {
    timeout: 120_000,
  }, async () => {
    const append = (host: string, text: string) => appendFileSync(join(root, host, "etclite.yml"), text);
    const { stdout: firstToken } = await run("g", "init a=192.0.2.1");
    await run("h", "join --name b --address 192.0.2.2", firstToken);
    assert.match(read("h", "etclite.yml"), /^initial-cluster: a=https:\/\/192.0.2.1:2380$/m);

    for (const host of ["g", "h"]) {
      writeFileSync(join(root, host, "backup.key"), `key of ${host}`);
      append(host, `backup-to: /backup-${host}\nbackup-key-file: ${join(root, host, "backup.key")}\n`);
    }
    append("g", "listen-metrics-urls: http://0.0.0.0:2381,http://192.0.2.1:2382\nmemory-limit: 1GiB\n");
    append("g", "root-password-file: /etc/password\n");
    append("h", "# Small.\nmemory-limit: 256MiB\n");
    const { stdout: token, stderr } = await run("g", "utl join-token");
    assert.match(stderr, /does not carry: \/etc\/password .*192.0.2.1:2382/);

    assert.match((await run("h", "join", token)).stderr, /Changed backup-to, listen-metrics-urls/);
    const config = read("h", "etclite.yml");
    for (const line of [
      "backup-to: /backup-g",
      "listen-metrics-urls: http://0.0.0.0:2381",
      "# Small.\nmemory-limit: 256MiB",
      "advertise-client-urls: https://192.0.2.2:2379",
    ])
      assert.ok(config.includes(`\n${line}\n`), `${line} is not in ${config}`);

    assert.match((await run("h", "join", token)).stderr, /b is up to date/);
    const keys = readdirSync(join(root, "h")).filter((name) => name.startsWith("backup.key"));
    assert.deepEqual(
      keys.sort().map((name) => read("h", name)),
      ["key of g", "key of h"],
    );

    writeFileSync(join(root, "g/backup.key"), "later key");
    await run("h", "join", (await run("g", "utl join-token")).stdout);
    assert.match((await run("h", "join", token)).stderr, /not applied.*--force[\s\S]*needs no restart/);
    assert.equal(read("h", "backup.key"), "later key");
    await run("h", "join --force", token);
    assert.equal(read("h", "backup.key"), "key of g");

    const { stdout: foreignToken } = await run("i", "init");
    assert.match((await run("h", "join", foreignToken)).stderr, /belongs to another cluster/);
    assert.equal(read("h", "etclite.yml"), config);
  });

  it("keep a private listener on loopback when a localhost member moves", { timeout: 120_000 }, async () => {
    await run("l", "init");
    const extended = read("l", "etclite.yml")
      .replace(/^listen-client-urls: .*/m, "$&,https://127.0.0.1:2479,https://127.0.0.1:2579")
      .replace(/^advertise-client-urls: .*/m, "$&,https://127.0.0.1:2579");
    writeFileSync(join(root, "l/etclite.yml"), `${extended}listen-metrics-urls: http://127.0.0.1:2381\n`);

    assert.equal((await run("l", "join --address 192.0.2.1")).status, 0);

    const lines = read("l", "etclite.yml").split("\n");
    assert.deepEqual(
      lines.filter((line) => /^(listen|advertise)-/.test(line)),
      [
        "listen-client-urls: https://0.0.0.0:2379,https://127.0.0.1:2479,https://192.0.2.1:2579",
        "listen-peer-urls: https://0.0.0.0:2380",
        "advertise-client-urls: https://192.0.2.1:2379,https://192.0.2.1:2579",
        "listen-metrics-urls: http://127.0.0.1:2381",
      ],
    );
  });

  describe("on a host that moves", () => {
    const listOf = (host: string) => /^initial-cluster: (.*)$/m.exec(read(host, "etclite.yml"))![1]!;
    const listAt = (...hosts: string[]) =>
      hosts.map((host, at) => `${"abcd"[at]}=https://${host}:2380`).join();
    const oldHosts = ["192.0.2.1", "127.0.0.1", "192.0.2.3"];

    /** Configures the member `a`, with data, as if it had last seen its cluster at `recordedHosts`. */
    async function configure(host: string, recordedHosts = oldHosts): Promise<string> {
      const { stdout: token } = await run(host, "init a=192.0.2.1 b=127.0.0.1 c=192.0.2.3 --name a");
      mkdirSync(join(root, host, "a.etcd/member/snap/etclite/store"), { recursive: true });
      writeFileSync(join(root, host, "a.etcd/member/snap/etclite/store/store.db"), "keys");

      const config = await readHostConfig(join(root, host, "etclite.yml"));
      const members = parseMembers(listAt(...recordedHosts));
      const { initialClusterToken } = config;
      await writeMembersRecord(config, { initialClusterToken, initialCluster: listOf(host), members });
      return token;
    }

    /** The members that the next start dials, which the next token must carry too. */
    async function requireMembers(host: string, expected: string): Promise<void> {
      const record = await readMembersRecord(await readHostConfig(join(root, host, "etclite.yml")));
      assert.equal(formatMembers(applyEdits(record, listOf(host))), expected);

      const { stdout: token } = await run(host, "utl join-token");
      assert.equal(decodeJoinToken(token).settings["initial-cluster"], expected);
    }

    it("accept a peer's address only if this host has it, and keep that peer", {
      timeout: 120_000,
    }, async () => {
      await configure("swap");
      const { stderr } = await run("swap", "join --address 192.0.2.3");
      assert.match(stderr, /listed twice.*add PEER=HOST/);

      await run("swap", "join --address 127.0.0.1");
      await requireMembers("swap", listAt("127.0.0.1", "192.0.2.1", "192.0.2.3"));
    });

    it("take the addresses of peers, even those that they had before", { timeout: 120_000 }, async () => {
      await configure("site", ["192.0.2.1", "192.0.2.12", "192.0.2.13", "192.0.2.14"]);
      assert.match((await run("site", "join --address 192.0.2.9 e=192.0.2.5")).stderr, /e is no peer/);
      assert.match((await run("site", "join c=192.0.2.5")).stderr, /set --address/);

      const { stderr } = await run("site", "join --address 192.0.2.9 c=192.0.2.3");
      assert.match(stderr, /must reach one of b \(192.0.2.12\), c \(192.0.2.3\).*new addresses.*token/);
      await requireMembers("site", listAt("192.0.2.9", "192.0.2.12", "192.0.2.3", "192.0.2.14"));
    });

    it("keep an edited address, and a member that the token lacks", { timeout: 120_000 }, async () => {
      const token = await configure("edited", [...oldHosts, "192.0.2.4"]);
      await run("edited", "join --address 192.0.2.9", token);
      await requireMembers("edited", listAt("192.0.2.9", "127.0.0.1", "192.0.2.3", "192.0.2.4"));

      const earlyToken = await configure("later", ["192.0.2.1", "192.0.2.2", "192.0.2.3", "127.0.0.4"]);
      await run("later", "join --address 127.0.0.4", earlyToken);
      await requireMembers("later", listAt("127.0.0.4", "127.0.0.1", "192.0.2.3", "192.0.2.1"));

      await configure("by-hand");
      const edited = read("by-hand", "etclite.yml").replace("c=https://192.0.2.3", "c=https://192.0.2.13");
      writeFileSync(join(root, "by-hand/etclite.yml"), edited);
      await run("by-hand", "join --address 192.0.2.11");
      await requireMembers("by-hand", listAt("192.0.2.11", "127.0.0.1", "192.0.2.13"));
    });
  });

  it("never let a token with one member start that member again", { timeout: 120_000 }, async () => {
    const { stdout: token } = await run("j", "init a=192.0.2.1");
    assert.match((await run("k", "join --address 192.0.2.1", token)).stderr, /only member.*--from-token/);
    assert.equal(existsSync(join(root, "k")), false);

    const grown = read("j", "etclite.yml").replace(/^initial-cluster: .*/m, "$&,b=https://192.0.2.2:2380");
    writeFileSync(join(root, "j/etclite.yml"), grown);
    assert.equal((await run("j", "join", token)).status, 0);
    assert.equal(read("j", "etclite.yml"), grown);
  });

  it("select the new context after a second attempt, or print how to", { timeout: 120_000 }, async () => {
    await run("d", "init a=192.0.2.1");
    rmSync(join(root, "d"), { recursive: true });
    assert.match((await run("d", "init a=192.0.2.2")).stderr, /now connects/);
    const env = { ...cleanEnvironment(), XDG_CONFIG_HOME: join(root, "d.home") };
    const etclite = (...args: string[]) => exec(binary, [...leadingArgs, ...args], { env });
    const { stderr } = await etclite("init", `--config-file=${join(root, "e/etclite.yml")}`);
    assert.equal((await etclite(.../run: etclite (.*)/.exec(stderr)![1]!.split(" "))).status, 0);
  });

  it("reject settings that cannot work", { timeout: 120_000 }, async () => {
    for (const [args, message] of [
      ["--backup-to s3:/bucket", /invalid backup target/],
      ["a=10.0.0.300", /invalid member/],
      ["a=127.0.0.1:4000 b=127.0.0.1:4001 --name a", /two members would listen on .*:4001/],
    ] as const)
      assert.match((await run("f", `init ${args}`)).stderr, message);
  });
});

describe("a member with a cluster secret", () => {
  const file = secretFile();
  let [clientPort, peerPort] = [0, 0];
  let server: ServerProcess;
  const asRoot = (...args: string[]) =>
    ctl([`--endpoints=https://127.0.0.1:${clientPort}`, `--cluster-secret-file=${file}`, ...args]);
  /** Resolves with the status and the body, or with "rejected". */
  const send = async (path: string, options: object = {}, body?: object) => {
    const { ca } = await issueFor(file, "any");
    return new Promise<string>((resolve) => {
      const method = body ? "POST" : "GET";
      const sent = request(
        { host: "127.0.0.1", port: clientPort, path, method, agent: false, ...options, ca },
        async (response) => resolve(`${response.statusCode} ${Buffer.concat(await response.toArray())}`),
      );
      sent.setHeader("content-type", "application/json");
      sent.on("error", () => resolve("rejected")).end(JSON.stringify(body));
    });
  };
  /** Issues a certificate that the member accepts. */
  const listed = async (user: string) => {
    const pems = await issueFor(file, user);
    await asRoot("cert", "add", secretFile(pems.cert));
    return pems;
  };
  const put = (options?: object, key = "/app/a") => send("/v3/kv/put", options, { key: btoa(key) });

  before(
    async () => {
      [clientPort, peerPort] = [await freePort(), await freePort()];
      const [client, peer] = [clientPort, peerPort].map((port) => `https://127.0.0.1:${port}`);
      const flags = [
        `--cluster-secret-file=${file}`,
        "--bcrypt-cost=4",
        "--name=a",
        `--initial-cluster=a=${peer}`,
        `--listen-client-urls=${client}`,
        `--advertise-client-urls=${client}`,
        `--listen-peer-urls=${peer}`,
        `--initial-advertise-peer-urls=${peer}`,
      ];
      server = await ServerProcess.start({
        ...sourceCommand(),
        dir: join(root, "server"),
        clientPort,
        peerPort,
        flags,
      });
      await server.logged(/ready to serve client requests/);
      await asRoot("user", "add", "app:word", "--grant=/app/");
    },
    { timeout: 120_000 },
  );
  after(() => server.stop());

  it("serves a user with a certificate or a password, and nobody else", async () => {
    const app = await listed("app");
    assert.match(await put(app), /^200/);
    assert.match(await put(app, "/other"), /permission denied/);
    assert.match(await send("/v3/lease/grant", await listed("unknown"), { TTL: 5 }), /user name is empty/);
    assert.match(await put(), /user name is empty/);
    assert.match(await put({ ...app, headers: { origin: "https://other.example" } }), /user name is empty/);
    const { token } = JSON.parse(
      (await send("/v3/auth/authenticate", {}, { name: "app", password: "word" })).slice(4),
    );
    assert.match(await put({ headers: { authorization: token } }), /^200/);
    for (const other of [
      issueFor(file, "root"),
      issueFor(secretFile(), "root"),
      issueFor(file, "root", "peer"),
      issueFor(file, "root", "client", 1_000),
    ])
      assert.equal(await put(await other), "rejected");
  });

  it("keeps a witness site from storing more than its record", async () => {
    await asRoot("user", "add", "site:word", "--grant-key=/witness/site");
    const login = await send("/v3/auth/authenticate", {}, { name: "site", password: "word" });
    const site = { headers: { authorization: JSON.parse(login.slice(4)).token } };

    assert.match(await put(site, "/witness/site"), /^200/);
    assert.match(await put(site, "/witness/site/more"), /permission denied/);
    const large = { key: btoa("/witness/site"), value: btoa("v".repeat(9000)) };
    assert.match(await send("/v3/kv/put", site, large), /request is too large/);
    assert.match(await send("/v3/lease/grant", site, { TTL: 5 }), /cannot grant leases/);
  });

  it("admits only members on the peer port", async () => {
    const members = (pems = {}) => send("/members", { ...pems, port: peerPort, rejectUnauthorized: false });
    assert.match(await members(await issueFor(file, "member", "peer")), /^200/);
    assert.deepEqual(
      [await members(await issueFor(file, "root")), await members()],
      ["rejected", "rejected"],
    );
  });

  it("shows its state only to users, and keeps authentication enabled", async () => {
    const check = (body: object) => send("/etclitepb.Admin/CheckCluster", {}, body);
    assert.match(await check({}), /user name is empty/);
    assert.match(await check({ name: "app", password: "wrong" }), /authentication failed/);
    assert.match(await check({ name: "app", password: "word" }), /^200/);
    assert.doesNotMatch(readdirSync(join(root, "server"), { recursive: true }).join(), /root-password/);
    assert.match(await send("/debug/vars"), /^403/);
    assert.match((await asRoot("auth", "disable")).err, /cannot be disabled/);
  });

  it("does not let another site request a debug path with root's certificate", async () => {
    const rootPems = await listed("root");
    const from = (site: string) => send("/debug/vars", { ...rootPems, headers: { "sec-fetch-site": site } });
    for (const site of ["none", "same-origin"]) assert.match(await from(site), /^200/);
    for (const site of ["same-site", "cross-site"]) assert.match(await from(site), /^403/);
  });

  it("lists an unusable secret as a problem until it is replaced", async () => {
    const [text, rootPems] = [readFileSync(file, "utf8"), await listed("root")];
    const flags = Object.entries({ cacert: rootPems.ca[0], cert: rootPems.cert, key: rootPems.key }).map(
      ([flag, pem]) => `--${flag}=${secretFile(pem)}`,
    );
    const status = () => ctl([`--endpoints=https://127.0.0.1:${clientPort}`, ...flags, "status", "-w=json"]);
    writeFileSync(file, text.slice(0, 30));
    const failed = await status();
    writeFileSync(file, text);
    assert.equal(failed.status, 1);
    assert.match(failed.out, /"kind":"certificate"[^}]*truncated/);
    // A handshake reloads only the client certificates. Those for peers follow at the next poll.
    await eventually("the problem ends", async () => (await status()).status === 0);
  });
});

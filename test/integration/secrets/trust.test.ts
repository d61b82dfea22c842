/**
 * Revocation and retirement in a cluster with a cluster secret, as clients observe them. The members run in
 * this process.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, afterEach, describe, it } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { connect } from "node:tls";
import { DirectoryTarget } from "../../../src/backup/directory-target.ts";
import { backupRecords, recordedSecretIds } from "../../../src/backup/trust-records.ts";
import { Client, type ClientOptions } from "../../../src/client/client.ts";
import { retireSecrets } from "../../../src/client/methods/admin.ts";
import { put, range } from "../../../src/client/methods/kv.ts";
import { watch } from "../../../src/client/methods/watch.ts";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { runUtl, utlCommands } from "../../../src/cmd/etcdutl/main.ts";
import { runInit, withSecretCommands } from "../../../src/cmd/init/commands.ts";
import { probeMembers } from "../../../src/cmd/init/connect.ts";
import { Etcd, type EtcdOptions } from "../../../src/embed/etcd.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { issueForCtl } from "../../../src/transport/tls/client-certificates.ts";
import {
  evictionIdOf,
  formatSecretFile,
  generateSecret,
  parseSecretFile,
  secretIdOf,
} from "../../../src/transport/tls/cluster-secret.ts";
import { currentIdOf, startEviction, startRotation } from "../../../src/transport/tls/secret-rotation.ts";
import { freePort } from "../../framework/ports.ts";

const slow = { timeout: 120_000 };
const root = mkdtempSync(join(tmpdir(), "etclite-trust-"));
const newDir = () => mkdtempSync(join(root, "x-"));
const newPath = (name: string) => join(newDir(), name);
const cleanUps: (() => unknown)[] = [];
afterEach(async () => {
  await Promise.all(cleanUps.splice(0).map((cleanUp) => cleanUp()));
});
after(() => rmSync(root, { recursive: true, force: true }));

interface Pems {
  readonly ca: string | string[];
  readonly cert?: string;
  readonly key?: string;
}

const key = Buffer.from("/app/key");
const idOf = (text: string) => secretIdOf(parseSecretFile(text, "").secrets[0]!);
const rotated = async (text: string) => formatSecretFile(await startRotation(parseSecretFile(text, "")));

async function utl(...args: string[]): Promise<string> {
  let text = "";
  const append = (more: string | Uint8Array) => {
    text += more;
  };
  assert.equal(await runUtl(args, { out: append, err: append }, withSecretCommands(utlCommands)), 0, text);
  return text;
}

class Host {
  readonly secretFile = newPath("secret");
  readonly log: string[] = [];
  readonly port: number;
  readonly url: string;
  #server: Etcd | undefined;

  constructor(secret: string, port: number) {
    this.port = port;
    this.url = `https://127.0.0.1:${port}`;
    this.setSecret(secret);
  }

  static async start(secret: string, options: EtcdOptions = { memory: true }): Promise<Host> {
    const host = new Host(secret, await freePort());
    await host.run(options);
    cleanUps.push(() => host.stop());
    return host;
  }

  /** Starts a member with the host's secret file and trust record. */
  async run(options: EtcdOptions): Promise<void> {
    this.#server = await Etcd.start({
      ...options,
      clusterSecretFile: this.secretFile,
      listenClientUrls: this.url,
      bcryptCost: 4,
      onLog: (line) => this.log.push(line),
    });
  }

  stop(): Promise<void> {
    return this.#server!.close();
  }

  setSecret(text: string): void {
    writeFileSync(`${this.secretFile}.new`, text, { mode: 0o600 });
    renameSync(`${this.secretFile}.new`, this.secretFile);
  }

  tryCtl(...args: string[]) {
    return ctl([`--endpoints=${this.url}`, `--cluster-secret-file=${this.secretFile}`, ...args]);
  }

  async ctl(...args: string[]): Promise<string> {
    const { status, out, err } = await this.tryCtl(...args);
    assert.equal(status, 0, err);
    return out + err;
  }

  async issue(user: string, ...flags: string[]): Promise<Pems & { file: string }> {
    const dir = newPath(user);
    await this.ctl("cert", "issue", user, `--out=${dir}`, ...flags);
    const read = (name: string) => readFileSync(join(dir, name), "utf8");
    const file = join(dir, `${user}.crt`);
    return { ca: read("ca.crt"), cert: read(`${user}.crt`), key: read(`${user}.key`), file };
  }

  client(tls: Pems, options: Partial<ClientOptions> = {}): Client {
    const client = new Client({ endpoints: [this.url], tls, ...options });
    cleanUps.push(() => client.close());
    return client;
  }

  async rootClient(): Promise<Client> {
    return this.client(await issueForCtl(this.secretFile));
  }

  async retire(secret: string): Promise<void> {
    await (await this.rootClient()).unary(retireSecrets, { ids: [idOf(secret)] });
  }

  /**
   * Sends a request on a new connection, whoever the server is. Resolves with the body, or with "rejected".
   */
  post(path: string, body: object, options: object): Promise<string> {
    const target = { host: "127.0.0.1", port: this.port, path, method: "POST", agent: false };
    return new Promise((resolve) => {
      const sent = request({ ...target, ...options, rejectUnauthorized: false }, async (response) =>
        resolve(String(Buffer.concat(await response.toArray()))),
      );
      sent.on("error", () => resolve("rejected")).end(JSON.stringify(body));
    });
  }

  async accepts(credentials: Pems | string): Promise<boolean> {
    const options =
      typeof credentials === "string" ? { headers: { authorization: credentials } } : credentials;
    const body = { key: key.toString("base64"), serializable: true };
    return (await this.post("/v3/kv/range", body, options)).includes('"header"');
  }

  async login(): Promise<string> {
    return JSON.parse(await this.post("/v3/auth/authenticate", { name: "app", password: "word" }, {})).token;
  }

  /** Opens an HTTP/1.1 connection, and waits for the response to `head`. */
  async openHttp1(pems: Pems, head: string, status: RegExp): Promise<{ closed: Promise<unknown> }> {
    const socket = connect({ host: "127.0.0.1", port: this.port, ...pems });
    cleanUps.push(() => socket.destroy());
    const closed = new Promise((resolve) => socket.on("error", () => {}).once("close", resolve));
    socket.write(`${head}\r\nHost: 127.0.0.1:${this.port}\r\n\r\n`);
    assert.match(String(await once(socket, "data")), status);
    socket.resume();
    return { closed };
  }
}

/** Starts a watch. `next` resolves with whether it has delivered an event, or else has failed. */
async function watchKey(client: Client): Promise<{ next(): Promise<boolean> }> {
  const stream = await client.duplex(watch);
  stream.send({ create_request: { key } });
  const responses = stream[Symbol.asyncIterator]();
  assert.equal((await responses.next()).value?.created, true);
  const next = () =>
    responses.next().then(
      ({ value }) => value !== undefined && value.events.length > 0,
      () => false,
    );
  return { next };
}

const newPeerUrl = async () => `https://127.0.0.1:${await freePort()}`;
const memberOptions = (name: string, url: string, initialCluster: string): EtcdOptions => ({
  name,
  memory: true,
  initialCluster,
  listenPeerUrls: url,
  initialAdvertisePeerUrls: url,
  snapshotCatchupEntries: 1,
});

const addApp = (host: Host) => host.ctl("user", "add", "app:word", "--grant=/app/");
const upgrade = `GET /v3/watch HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${btoa("0123456789abcdef")}`;

describe("a client certificate", () => {
  it("loses its connections when it is revoked, and the user's other one does not", slow, async () => {
    const host = await Host.start(generateSecret());
    const [leaked, kept] = [await host.issue("root"), await host.issue("root")];
    const watches = [await watchKey(host.client(leaked)), await watchKey(host.client(kept))];
    const idle = await host.openHttp1(leaked, "GET /version HTTP/1.1", /^HTTP\/1.1 200/);
    const webSocket = await host.openHttp1(leaked, upgrade, /^HTTP\/1.1 101/);
    assert.match(
      (await ctl(["cert", "issue", "root"])).err,
      /needs the cluster secret.*--cluster-secret-file/,
    );
    assert.match((await host.tryCtl("cert", "revoke", "root")).err, /has 2 certificates/);

    await host.ctl("cert", "revoke", leaked.file);
    await host.ctl("put", "/app/key", "later");

    assert.deepEqual(await Promise.all(watches.map(({ next }) => next())), [false, true]);
    await Promise.all([idle.closed, webSocket.closed]);
    assert.match((await host.tryCtl("cert", "add", leaked.file)).err, /is revoked: issue a new one/);
    assert.deepEqual([await host.accepts(leaked), await host.accepts(kept)], [false, true]);
    assert.match(await host.ctl("cert", "list"), /^[\da-f]{32}, root, secret \w{12}, expires \S+\n$/);
  });

  it(
    "works only while it is listed, also after a Raft snapshot, and not for a later user of that name",
    slow,
    async () => {
      const secret = generateSecret();
      const [peerUrl, learnerUrl] = [await newPeerUrl(), await newPeerUrl()];
      const host = await Host.start(secret, memberOptions("a", peerUrl, `a=${peerUrl}`));
      const leaked = await host.issue("app");
      await addApp(host);
      assert.equal(await host.accepts(leaked), true);

      await host.ctl("user", "delete", "app");
      await host.ctl("role", "delete", "app");
      await addApp(host);
      const fresh = await host.issue("app", "--offline");
      assert.equal(await host.accepts(fresh), false);

      await host.ctl("cert", "add", fresh.file);
      assert.deepEqual([await host.accepts(leaked), await host.accepts(fresh)], [false, true]);

      // The leader evicts the entries that are in its backend, which a snapshot waits for.
      await host.ctl("snapshot", "save", newPath("snapshot"));
      const added = await host.ctl("member", "add", "b", "--learner", `--peer-urls=${learnerUrl}`);
      const options = memberOptions("b", learnerUrl, `a=${peerUrl},b=${learnerUrl}`);
      const learner = await Host.start(secret, { ...options, initialClusterState: "existing" });
      assert.match(learner.log.join(), /applied snapshot/);
      assert.deepEqual([await learner.accepts(leaked), await learner.accepts(fresh)], [false, true]);

      await host.ctl("member", "update", /Member +(\w+)/.exec(added)![1]!, "--peer-urls=http://127.0.0.1:1");
      assert.match((await host.tryCtl("cert", "revoke", "app")).err, /may be etcd/);
    },
  );
});

describe("a retired secret", () => {
  it("ends its certificates, tokens and streams, although the file still has it", slow, async () => {
    const first = generateSecret();
    const host = await Host.start(first);
    await addApp(host);
    await assert.rejects(host.retire(first), /is this member's current one/);
    const oldCtl = await issueForCtl(host.secretFile);
    const [oldFiles, oldToken] = [await host.issue("app"), await host.login()];

    host.setSecret(await rotated(first));
    await eventually("the member has reloaded its keys", () => host.log.join().includes("reloaded JWT keys"));
    const [newFiles, newToken] = [await host.issue("app"), await host.login()];
    const credentials = [oldCtl, oldFiles, oldToken, newFiles, newToken];
    const accepted = () => Promise.all(credentials.map((one) => host.accepts(one)));
    const clientFor = (one: Pems | string) =>
      typeof one === "string" ? host.client({ ca: newFiles.ca }, { token: one }) : host.client(one);
    const watches = await Promise.all(credentials.map((one) => watchKey(clientFor(one))));
    assert.deepEqual(await accepted(), [true, true, true, true, true]);

    await host.retire(first);
    await host.ctl("put", "/app/key", "later");

    assert.deepEqual(await Promise.all(watches.map(({ next }) => next())), [false, false, false, true, true]);
    assert.deepEqual(await accepted(), [false, false, false, true, true]);

    // A rebuild with a token from before the rotation must still find the member.
    assert.deepEqual(await probeMembers(first, [host.url]), [true]);
    assert.deepEqual(await probeMembers(generateSecret(), [host.url]), [false]);

    const impostor = await Host.start(first);
    const asHost = [`--endpoints=${impostor.url}`, `--cluster-secret-file=${host.secretFile}`];
    await eventually("ctl rejects a server with the retired secret", async () =>
      /the server has another cluster secret/.test(
        (await ctl([...asHost, "--command-timeout=300ms", "get", "a"])).err,
      ),
    );
  });

  it(
    "is replaced again if the successor of an evicted host is stolen while the member is down",
    slow,
    async () => {
      const host = await Host.start(
        formatSecretFile(startEviction(parseSecretFile(generateSecret(), ""), ["c"])),
      );
      const readFile = () => parseSecretFile(readFileSync(host.secretFile, "utf8"), "");
      await (await host.rootClient()).unary(retireSecrets, { ids: [evictionIdOf(readFile().secrets[0]!)] });

      // The host's member has no client URL that responds.
      const configFile = newPath("etclite.yml");
      const members = ["a", "b", "c"].map((name, at) => `${name}=https://127.0.0.1:${at + 1}`);
      writeFileSync(
        configFile,
        `name: a\ninitial-cluster: ${members}\ncluster-secret-file: ${host.secretFile}\n`,
      );
      await host.stop();

      const replacesSecret = async (...args: string[]) => {
        const before = currentIdOf(readFile());
        const output = { out() {}, err() {} };
        assert.equal(await runInit(["rotate", `--config-file=${configFile}`, ...args], output), 0);
        return currentIdOf(readFile()) !== before;
      };
      assert.equal(await replacesSecret("--evict=c"), true);
      assert.equal(await replacesSecret("--evict=c"), false);
      assert.equal(await replacesSecret("--evict=c", "--force"), true);
    },
  );

  it("takes all simple tokens with it, unless the rotation has an overlap", slow, async () => {
    const first = generateSecret();
    const host = await Host.start(first, { memory: true, authToken: "simple" });
    await addApp(host);
    const token = await host.login();
    const stream = await watchKey(host.client({ ca: (await issueForCtl(host.secretFile)).ca }, { token }));

    host.setSecret(await rotated(first));
    await host.retire(first);
    assert.equal(await host.accepts(token), true);

    host.setSecret(generateSecret());
    assert.equal(await stream.next(), false);
    assert.equal(await host.accepts(token), false);

    const beforeRetirement = await host.login();
    await host.retire(generateSecret());
    assert.deepEqual(
      [await host.accepts(beforeRetirement), await host.accepts(await host.login())],
      [false, true],
    );
  });

  it("cannot be outlived by a certificate that only names a later secret", slow, async () => {
    const first = generateSecret();
    const host = await Host.start(first);
    // The holder of the first secret rotates on its own, to a secret that no member has.
    const forged = await issueForCtl(new Host(await rotated(first), 0).secretFile);
    const forgedWatch = await watchKey(host.client(forged));

    host.setSecret(await rotated(first));
    await host.retire(first);
    await host.ctl("put", "/app/key", "later");

    assert.equal(await forgedWatch.next(), false);
    assert.equal(await host.accepts(forged), false);
  });
});

describe("an eviction", () => {
  it("is refused while the evicted host would remain root, and names the setting", slow, async () => {
    const host = new Host(generateSecret(), 0);
    const members = ["a", "b", "c"].map((name, at) => `${name}=https://127.0.0.1:${at + 1}`);
    const evict = async (setting: string, ...flags: string[]) => {
      const configFile = newPath("etclite.yml");
      const settings = `name: a\ninitial-cluster: ${members}\ncluster-secret-file: ${host.secretFile}\n${setting}\n`;
      writeFileSync(configFile, settings);

      const lines: string[] = [];
      const output = { out() {}, err: (text: string) => void lines.push(text) };
      const status = await runInit(["rotate", `--config-file=${configFile}`, "--evict=c", ...flags], output);
      return `${status} ${lines.join("")}`;
    };

    const before = readFileSync(host.secretFile, "utf8");
    const [signing, preshared] = await Promise.all([
      evict("auth-token: jwt,sign-method=HS256,priv-key=/token.key"),
      evict("auth-token: a-pre-shared-token-of-root"),
    ]);
    assert.match(signing, /^1 .*c would remain root.*signing key of auth-token/s);
    assert.match(preshared, /^1 .*pre-shared token of auth-token/s);
    assert.doesNotMatch(preshared, /token-of-root/);
    assert.equal(readFileSync(host.secretFile, "utf8"), before);

    assert.match(
      await evict("auth-token: file:/token", "--force"),
      /^0 .*What remains.*pre-shared token of auth-token/s,
    );
  });

  it("includes the names of every --evict", slow, async () => {
    const host = new Host(generateSecret(), 0);
    const members = ["a", "b", "c", "d", "e"].map((name, at) => `${name}=https://127.0.0.1:${at + 1}`);
    const configFile = newPath("etclite.yml");
    writeFileSync(
      configFile,
      `name: a\ninitial-cluster: ${members}\ncluster-secret-file: ${host.secretFile}\n`,
    );

    let printed = "";
    const output = { out() {}, err: (text: string) => (printed += text) };
    const evict = (...flags: string[]) =>
      runInit(["rotate", `--config-file=${configFile}`, ...flags], output);
    assert.equal(await evict("--evict=d", "--evict=e"), 0, printed);
    assert.equal(await evict("--evict=d,e"), 0, printed);
    assert.match(printed, /already has a secret that evicts d, e\./);
  });
});

describe("three members", () => {
  async function startThree(secret: string): Promise<Host[]> {
    const urls = [await newPeerUrl(), await newPeerUrl(), await newPeerUrl()];
    const initialCluster = urls.map((url, at) => `m${at}=${url}`).join();
    return Promise.all(
      urls.map((url, at) => Host.start(secret, memberOptions(`m${at}`, url, initialCluster))),
    );
  }

  it("fail no write in a rotation, and cut off a member that keeps a replaced secret", slow, async () => {
    const first = generateSecret();
    const hosts = await startThree(first);
    const [one, two, stolen] = hosts as [Host, Host, Host];
    const second = await rotated(first);
    const newCtl = await issueForCtl(new Host(second, 0).secretFile);

    let [writes, isWriting] = [0, true];
    const writing = Promise.all(
      hosts.map(async (host) => {
        const client = host.client(newCtl);
        for (; isWriting; writes++) await Promise.all([client.unary(put, { key }), pause(10)]);
      }),
    );
    const someWrites = (target = writes + 20) =>
      Promise.race([writing, eventually("writes", () => writes > target)]);
    for (const host of hosts) {
      host.setSecret(second);
      await eventually("the member has reloaded", () => host.log.join().includes("reloaded TLS files"));
      await someWrites();
    }
    const readerLines = (pattern: RegExp) =>
      hosts
        .flatMap(({ log }) => log)
        .filter((line) => line.includes("stream-reader-type") && pattern.test(line));
    const openStreams = () => readerLines(/established TCP/).length - readerLines(/lost TCP/).length;
    await eventually("all streams are open", () => openStreams() === 12);
    await one.retire(first);
    await someWrites();
    isWriting = false;
    await writing;
    // A stream that is cut, instead of ended, only sometimes loses a write.
    assert.deepEqual(readerLines(/lost TCP.*"error":"(?!EOF")/), []);

    const third = generateSecret();
    for (const host of [one, two]) host.setSecret(third);
    await eventually("both have closed their peer connections", () =>
      [one, two].every(({ log }) =>
        log.some((line) => line.includes('"peer"') && line.includes(`secret ${idOf(second)},`)),
      ),
    );
    await eventually(
      "the two accept a write",
      async () => (await one.tryCtl("put", "later", "1", "--command-timeout=1s")).status === 0,
    );
    const thief = await stolen.rootClient();
    await assert.rejects(thief.unary(put, { key: Buffer.from("planted") }, { timeoutMs: 300 }));
    assert.equal((await thief.unary(range, { key: Buffer.from("later"), serializable: true })).kvs.length, 0);
    assert.equal(await one.ctl("get", "planted"), "");
  });
});

describe("a restore", () => {
  it(
    "keeps revocations, also those after its recovery point, and does not serve under a retired secret",
    slow,
    async () => {
      const [first, backupTo, snapshot] = [generateSecret(), newDir(), newPath("snapshot")];
      const host = await Host.start(first, { dataDir: newPath("data"), backupTo, backupDelayMs: 100 });
      await addApp(host);
      const oldFiles = await host.issue("app");
      const second = await rotated(first);
      host.setSecret(second);
      const [revoked, kept] = [await host.issue("app"), await host.issue("app")];
      await host.ctl("user", "add", "gone:word", "--grant=/app/");
      const deleted = await host.issue("gone");

      await host.ctl("put", "/app/key", "revision 2");
      await host.ctl("put", "/app/key", "revision 3");
      await host.ctl("cert", "revoke", revoked.file);
      await host.ctl("user", "delete", "gone");
      assert.match((await host.tryCtl("--user=app:word", "user", "delete", "app")).err, /permission denied/);
      await host.retire(first);
      const later = await host.issue("app");
      await host.ctl("snapshot", "save", snapshot);
      await host.ctl("put", "/app/key", "revision 4");
      await eventually("the backup is current", async () =>
        (await host.ctl("endpoint", "status")).includes("is up to date"),
      );
      await host.stop();

      for (const command of [
        ["snapshot", "restore", snapshot],
        ["restore", `--from=${backupTo}`, "--to-revision=2"],
      ]) {
        const dataDir = newPath("data");
        await utl(...command, `--data-dir=${dataDir}`);
        const rebuilt = await Host.start(first, { dataDir });
        assert.equal(await rebuilt.accepts(oldFiles), false);
        assert.match(
          await rebuilt.post("/v3/kv/range", { key: "YQ==" }, {}),
          new RegExp(`needs the secret ${idOf(second)}`),
        );

        rebuilt.setSecret(second);
        await eventually("it serves", () => rebuilt.accepts(kept));
        const accepted = await Promise.all(
          [oldFiles, revoked, deleted, later].map((one) => rebuilt.accepts(one)),
        );
        assert.deepEqual(accepted, [false, false, false, true], command.join(" "));
      }
    },
  );
});

describe("a snapshot from before a revocation", () => {
  /**
   * Returns a stopped host that has revoked one of two certificates, and issued a third, since the snapshot.
   */
  async function afterRevocation(options: EtcdOptions = {}) {
    const secret = generateSecret();
    const host = await Host.start(secret, { ...options, dataDir: newPath("data") });
    await addApp(host);
    const revoked = await host.issue("app");
    const kept = await host.issue("app");
    const snapshot = newPath("snapshot");
    await host.ctl("snapshot", "save", snapshot);

    await host.ctl("cert", "revoke", revoked.file);
    const later = await host.issue("app");
    const accepted = (by: Host) => Promise.all([revoked, kept, later].map((one) => by.accepts(one)));
    return { host, secret, snapshot, revoked, kept, accepted };
  }

  /** Resolves with the new data directory and the command's output. */
  async function restore({ secretFile }: Host, snapshot: string) {
    const dataDir = newPath("data");
    const configFile = newPath("etclite.yml");
    const urls =
      "initial-advertise-peer-urls: http://localhost:2380\ninitial-cluster: default=http://localhost:2380";
    writeFileSync(configFile, `${urls}\ndata-dir: ${dataDir}\ncluster-secret-file: ${secretFile}\n`);
    return { dataDir, output: await utl("snapshot", "restore", snapshot, `--config-file=${configFile}`) };
  }

  it("is corrected by the host's record", slow, async () => {
    const { host, snapshot, accepted } = await afterRevocation();
    await host.stop();

    const { dataDir, output } = await restore(host, snapshot);
    assert.match(output, /stay revoked.*: 1 of app\.\n.*stay valid.*: 1 of app\.\nUsers/);
    await host.run({ dataDir });
    assert.deepEqual(await accepted(host), [false, true, true]);
    assert.doesNotMatch(await host.ctl("status"), /restore/);
  });

  it("is corrected by the backup's record on a new host", slow, async () => {
    const backupTo = newDir();
    const { host, secret, snapshot, accepted } = await afterRevocation({ backupTo, backupDelayMs: 100 });
    await eventually("the backup has all three certificates", async () => {
      const [record] = await backupRecords(new DirectoryTarget(backupTo)).load(parseSecretFile(secret, ""));
      return record?.certificates.length === 3;
    });
    await host.stop();

    const { dataDir } = await restore(new Host(secret, 0), snapshot);
    const rebuilt = await Host.start(secret, { dataDir, backupTo });
    assert.deepEqual(await accepted(rebuilt), [false, true, true]);
    await rebuilt.stop();

    // The share is mounted only after the start.
    const late = await restore(new Host(secret, 0), snapshot);
    renameSync(backupTo, `${backupTo}.away`);
    writeFileSync(backupTo, "");
    const offline = await Host.start(secret, { dataDir: late.dataDir, backupTo, backupDelayMs: 100 });
    assert.deepEqual(await accepted(offline), [true, true, false]);

    rmSync(backupTo);
    renameSync(`${backupTo}.away`, backupTo);
    await eventually(
      "it has read the record",
      async () => `${await accepted(offline)}` === "false,true,true",
    );
  });

  it(
    "is reported by `status` if the backup's record is from a secret that the host lacks",
    slow,
    async () => {
      const backupTo = newDir();
      const { host, secret, snapshot } = await afterRevocation({ backupTo, backupDelayMs: 100 });
      const second = await rotated(secret);
      host.setSecret(second);
      await host.retire(secret);
      await eventually("the backup has only the new record", async () => {
        const ids = await recordedSecretIds(new DirectoryTarget(backupTo));
        return `${ids}` === idOf(second);
      });
      await host.stop();

      const { dataDir } = await restore(new Host(secret, 0), snapshot);
      const rebuilt = await Host.start(secret, { dataDir, backupTo, backupDelayMs: 100 });
      await eventually("status names the secret", async () =>
        (await rebuilt.tryCtl("status")).out.includes(
          `a record of the secret ${idOf(second)}, which this host lacks`,
        ),
      );
    },
  );

  it("is reported by the command and by `status` if nothing knows better", slow, async () => {
    const { host, secret, snapshot, revoked, kept, accepted } = await afterRevocation();
    await host.stop();

    const { dataDir, output } = await restore(new Host(secret, 0), snapshot);
    assert.match(output, /work again even if they were revoked.*: 2 of app/);
    const rebuilt = await Host.start(secret, { dataDir });
    assert.deepEqual(await accepted(rebuilt), [true, true, false]);

    // The host's own record must not confirm them.
    await rebuilt.stop();
    await rebuilt.run({ dataDir });
    assert.match(await rebuilt.ctl("status"), /brought back certificates of app/);

    await rebuilt.ctl("cert", "revoke", revoked.file);
    await rebuilt.ctl("cert", "add", kept.file);
    assert.doesNotMatch(await rebuilt.ctl("status"), /restore/);
  });
});

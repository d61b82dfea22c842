/** The repair command in a member's log runs as it is printed, however the member is configured. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { after, describe, it } from "node:test";
import { variableOf } from "../../../src/config/option.ts";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { issueCertificate } from "../../framework/cluster/certificate.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import { corruptText, databaseOf, segmentsOf, zeroHeader } from "../../framework/corrupt-files.ts";
import { exec } from "../../framework/exec.ts";
import { httpGet } from "../../framework/http.ts";
import { freePort } from "../../framework/ports.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { sourceCommand } from "../../framework/source-server.ts";
import { utl } from "./member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-logged-command-"));
after(() => rmSync(root, { recursive: true, force: true }));

const options = { timeout: 240_000, skip: process.platform === "win32" && "needs a POSIX shell" };

/** The servers inherit this process's directory. The operator's is another one. */
const asRelative = (path: string): string => relative(process.cwd(), path);

/** Runs `line` with `etclite` as a command, and resolves with its output. */
async function runInShell(line: string, variables: Readonly<Record<string, string>> = {}): Promise<string> {
  const { binary, leadingArgs = [] } = sourceCommand();
  const executable = [binary, ...leadingArgs].map((word) => `'${word}'`).join(" ");
  const script = `etclite() { ${executable} "$@"; }; ${line}`;

  const cwd = join(root, "home/of/the/operator");
  mkdirSync(cwd, { recursive: true });
  const env = { ...cleanEnvironment(), ...variables };
  const { status, stdout, stderr } = await exec("sh", ["-c", script], { cwd, env });
  assert.equal(status, 0, `${line}: ${stderr}`);
  return stdout;
}

/** Waits for the log line with `message`, and returns its fields. */
async function loggedFields(member: ClusterMember, message: string): Promise<Record<string, string>> {
  const find = () => member.log().match(new RegExp(`^.*"msg":"${message}".*\\n`, "m"))?.[0];
  await eventually(`the log has "${message}"`, () => find() !== undefined);
  return JSON.parse(find()!);
}

async function readValue(member: ClusterMember, key: string): Promise<string> {
  const { kvs } = await member.post<{ kvs: { value: string }[] }>("kv/range", { key: btoa(key) });
  return atob(kvs[0]!.value);
}

/** Starts a member with flags, and writes the keys a, b and c. */
async function withSingle(flags: string[], test: (cluster: Cluster, member: ClusterMember) => Promise<void>) {
  const cluster = await Cluster.start({ dir: mkdtempSync(join(root, "single-")), size: 1, flags });
  try {
    const member = cluster.members[0]!;
    for (const key of ["a", "b", "c"]) await member.postPut(key, `value of ${key}`);
    await test(cluster, member);
  } finally {
    await cluster.close();
  }
}

describe("the logged repair command", () => {
  it("gives a single member with flags and relative paths its encrypted backup", options, async () => {
    const backup = join(root, "backup");
    mkdirSync(backup);
    const keyFile = join(root, "backup.key");
    writeFileSync(keyFile, await utl("keygen"), { mode: 0o600 });
    const flags = [
      "--recovery=manual",
      `--backup-to=${asRelative(backup)}`,
      `--backup-key-file=${asRelative(keyFile)}`,
      "--backup-delay=10ms",
    ];

    await withSingle(flags, async (cluster, member) => {
      const isUploaded = async () =>
        / to 4,/.test(await utl("backups", "--from", backup, "--key-file", keyFile));
      await eventually("the backup has the keys", isUploaded, despiteErrors);
      await member.stop();
      zeroHeader(databaseOf(member.dataDir));
      corruptText(segmentsOf(member.dataDir), "value of b");

      await cluster.startMember(member);
      const { command } = await loggedFields(member, "member halted by corruption");
      await member.stop();
      assert.match(await runInShell(`${command} --dry-run`), /from the backup.*nothing was changed/s);
      await runInShell(command!);

      await cluster.startAll();
      assert.equal(await readValue(member, "c"), "value of c");
    });
  });

  it("is in the error of a member that exits", options, async () => {
    await withSingle(["--recovery=manual"], async (cluster, member) => {
      // With less after the corrupt frame, the member would halt, although its database is missing.
      await member.postPut("large", "x".repeat(1_100_000));
      await member.stop();
      rmSync(join(databaseOf(member.dataDir), ".."), { recursive: true });
      corruptText(segmentsOf(member.dataDir), "value of b");

      await cluster.startMember(member);
      const { error } = await loggedFields(member, "failed to start etcd");
      await runInShell(/`([^`]+)`$/.exec(error!)![1]!);

      await cluster.startAll();
      assert.equal(await readValue(member, "a"), "value of a");
    });
  });

  it("is logged by a member that keeps serving", options, async () => {
    await withSingle(["--recovery=manual"], async (cluster, member) => {
      await member.stop();
      corruptText(databaseOf(member.dataDir), "value of b");

      await cluster.startAll();
      await assert.rejects(readValue(member, "b"), /corrupt/);
      const { command } = await loggedFields(member, "detected corruption in the backend");
      await member.stop();
      await runInShell(command!);

      await cluster.startAll();
      assert.equal(await readValue(member, "b"), "value of b");
    });
  });

  it("gives a member with variables and peer TLS the database of a peer", options, async () => {
    const dir = mkdtempSync(join(root, "cluster-"));
    const { caFile, certFile, keyFile } = await issueCertificate(dir);
    const cluster = await Cluster.create({ dir, size: 3, tls: { peers: true } });
    const member = cluster.members[0]!;
    const metricsPort = await freePort();

    const variablesOf = (one: ClusterMember): Record<string, string> => {
      const settings = {
        name: one.name,
        "data-dir": one.dataDir,
        "listen-client-urls": one.url,
        "advertise-client-urls": one.url,
        "listen-peer-urls": one.peerUrl,
        "initial-advertise-peer-urls": one.peerUrl,
        "initial-cluster": cluster.initialCluster,
        "peer-cert-file": certFile,
        "peer-key-file": keyFile,
        "peer-trusted-ca-file": caFile,
        "peer-client-cert-auth": "true",
        recovery: "manual",
        ...(one === member && { "listen-metrics-urls": `http://127.0.0.1:${metricsPort}` }),
      };
      return Object.fromEntries(Object.entries(settings).map(([flag, value]) => [variableOf(flag), value]));
    };
    const start = (one: ClusterMember) => {
      const { clientPort, peerPort } = one;
      const env = { ...cleanEnvironment(), ...variablesOf(one) };
      const serverDir = join(dir, one.name);
      one.server = new ServerProcess({
        ...sourceCommand(),
        baseFlags: [],
        env,
        dir: serverDir,
        clientPort,
        peerPort,
      });
    };

    try {
      for (const one of cluster.members) start(one);
      await cluster.ready();
      await member.postPut("a", "value of a");
      await member.stop();
      zeroHeader(databaseOf(member.dataDir));

      start(member);
      const { command } = await loggedFields(member, "member halted by corruption");
      await eventually("it has its metrics port", () => httpGet(metricsPort, "/livez"), despiteErrors);

      // As in the container of the halted member, with and without the flags.
      const fromPeer = /applies to the database of n[23]/;
      assert.match(await runInShell("etclite utl repair --dry-run", variablesOf(member)), fromPeer);
      assert.match(await runInShell(`${command} --dry-run`, variablesOf(member)), fromPeer);

      const file = join(dir, "etclite.yml");
      const settings = {
        name: member.name,
        "data-dir": member.dataDir,
        "listen-peer-urls": member.peerUrl,
        "initial-advertise-peer-urls": member.peerUrl,
        "initial-cluster": cluster.initialCluster,
        "listen-metrics-urls": `http://127.0.0.1:${metricsPort}`,
        "peer-transport-security": { "cert-file": certFile, "key-file": keyFile, "trusted-ca-file": caFile },
      };
      writeFileSync(file, JSON.stringify(settings));
      assert.match(await runInShell(`etclite utl repair --dry-run --config-file '${file}'`), fromPeer);

      await member.stop();
      assert.match(await runInShell(command!), fromPeer);
      start(member);
      await member.ready();
      assert.equal(await readValue(member, "a"), "value of a");
    } finally {
      await cluster.close();
    }
  });
});

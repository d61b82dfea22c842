import assert from "node:assert/strict";
import { resolve } from "node:path";
import { describe, it } from "node:test";
import { type Config, entries } from "../config/config.ts";
import { configFromObject, libraryConfig, type SettingsInput } from "../config/from-object.ts";
import { loadConfig } from "../config/load.ts";
import { LostDataError, UnusableFilesError } from "../lib/lost-data-error.ts";
import { backupCommand, repairCommand, restoreCommand, withRepairCommand } from "./commands.ts";

const commandFor = (settings: SettingsInput): string => repairCommand(configFromObject(settings))!;

/** Splits a line as a POSIX shell does, if it has no other quoting than single quotes and backslashes. */
function wordsOf(line: string): string[] {
  const words = line.match(/(?:'[^']*'|\\.|[^\s'\\])+/g)!;
  return words.map((word) => word.replace(/'([^']*)'|\\(.)/g, "$1$2"));
}

/** Returns the settings that a repair gets from its command line. */
async function settingsIn(command: string): Promise<Config> {
  const args = wordsOf(command).slice("etclite utl repair".split(" ").length);
  const loaded = await loadConfig({ args, env: {}, readFile: () => assert.fail("a file is read") });
  assert.ok(loaded.kind === "config", `${command}: ${JSON.stringify(loaded)}`);
  return loaded.config;
}

describe("repairCommand", () => {
  it("names a member that has only default settings, so that the repair asks its peers", () => {
    const dataDir = resolve("default.etcd");
    assert.equal(commandFor({}), `etclite utl repair --name 'default' --data-dir '${dataDir}'`);
  });

  it("has the member's identity, peers and backup", async () => {
    const settings = {
      name: "it's $HOME",
      initialCluster: "it's $HOME=http://a:2380,b=http://b:2380",
      initialClusterState: "auto",
      initialClusterToken: "production",
      initialAdvertisePeerUrls: "http://a:2380",
      listenPeerUrls: "http://0.0.0.0:2380,http://127.0.0.1:2381",
      backupTo: "s3://bucket/prefix",
      heartbeatIntervalMs: 10,
      electionTimeoutMs: 50,
      featureGates: "SetMemberLocalAddr=true",
    } as const;
    const server = configFromObject(settings);
    const repair = await settingsIn(commandFor(settings));

    for (const field of Object.keys(settings) as (keyof typeof settings)[])
      assert.deepEqual(repair[field], server[field], field);
  });

  it("has every setting of peer TLS, and makes each path absolute", async () => {
    const otherPaths = ["data-dir", "wal-dir", "backup-to", "backup-key-file", "cluster-secret-file"];
    const needed = entries.filter(([, { flag }]) => flag.startsWith("peer-") || otherPaths.includes(flag));
    assert.ok(needed.length > otherPaths.length);

    for (const [field, { flag, kind }] of needed) {
      const settings = { [field]: kind.type === "bool" ? true : "value" };
      const isPath = flag.endsWith("-file") || otherPaths.includes(flag);
      const expected = isPath ? resolve("value") : configFromObject(settings)[field];
      assert.deepEqual((await settingsIn(commandFor(settings)))[field], expected, flag);
    }
  });

  it("finds the peers in DNS if the member does", async () => {
    const repair = await settingsIn(commandFor({ name: "a", discoverySrv: "example.com" }));
    assert.deepEqual([repair.discoverySrv, repair.initialCluster], ["example.com", ""]);
  });

  it("names the configuration file, unless that has a relative path", async () => {
    const withFile = (settings: SettingsInput) =>
      repairCommand({ ...configFromObject(settings), configFile: "a.yml" })!;
    const dataDir = resolve("data");

    const expected = `etclite utl repair --config-file '${resolve("a.yml")}'`;
    assert.equal(withFile({ dataDir, backupTo: "s3://bucket" }), expected);
    assert.equal((await settingsIn(withFile({}))).dataDir, resolve("default.etcd"));
    assert.equal((await settingsIn(withFile({ dataDir, backupTo: "backup" }))).backupTo, resolve("backup"));
  });

  it("runs the package's command for an embedded member", () => {
    const config = libraryConfig({ dataDir: "app.etcd" });
    const expected = `npx etclite utl repair --name 'default' --data-dir '${resolve("app.etcd")}'`;
    assert.equal(repairCommand(config), expected);
  });

  it("does not exist for a member without a WAL", () => {
    assert.equal(commandFor({ storageBackend: "memory" }), undefined);
    assert.equal(commandFor({ sharedLog: "postgres://user:hunter2@db/etclite" }), undefined);
  });
});

describe("a logged command", () => {
  const peerUrl = "http://user:hunter2@a:2380";
  const withSecrets: readonly SettingsInput[] = [
    { backupTo: "s3://key:hunter2@bucket/prefix" },
    { backupTo: "s3://key:hunter2/more@bucket" },
    { backupTo: "s3:key:hunter2@bucket" },
    { backupTo: "s3://bucket?secret=hunter2" },
    { name: "a", initialAdvertisePeerUrls: peerUrl, initialCluster: `a=${peerUrl},b=http://hunter2@b:2380` },
    { authToken: "jwt,sign-method=HS256,priv-key=hunter2" },
    { discoveryEndpoints: "http://d:2379", discoveryToken: "hunter2", discoveryPassword: "hunter2" },
    { witness: "http://w:2379/hunter2", witnessUser: "hunter2", witnessPasswordFile: "hunter2" },
  ];

  it("has no secret", () => {
    for (const settings of withSecrets) {
      const config = configFromObject(settings);
      const commands = [
        repairCommand(config)!,
        restoreCommand(config, config.initialCluster),
        backupCommand(config, "drill"),
      ];
      for (const command of commands) assert.doesNotMatch(command, /hunter2/);
    }
  });

  it("keeps the address of a peer URL that has a password", async () => {
    const repair = await settingsIn(commandFor({ name: "a", initialAdvertisePeerUrls: peerUrl }));
    assert.equal(repair.initialCluster, "a=http://a:2380");
  });

  it("reads the backup with its key", () => {
    const config = configFromObject({ backupTo: "backup", backupKeyFile: "backup.key" });
    const expected = `etclite utl backups --from '${resolve("backup")}' --key-file '${resolve("backup.key")}'`;
    assert.equal(backupCommand(config, "backups"), expected);
  });
});

describe("withRepairCommand", () => {
  it("adds the command only if the member's own files are the problem", () => {
    const config = configFromObject({});
    const messageOf = (error: Error) => withRepairCommand(error, config).message;

    assert.ok(messageOf(new UnusableFilesError("corrupt")).endsWith(`\`${repairCommand(config)}\``));
    assert.equal(messageOf(new LostDataError("removed")), "removed");
    assert.equal(messageOf(new Error("port in use")), "port in use");
  });
});

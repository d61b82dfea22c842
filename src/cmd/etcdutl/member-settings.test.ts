import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import type { Environment } from "../../config/environment.ts";
import { type CommandCall, nameOf, runCommand } from "../flags/command.ts";
import { utlCommands } from "./main.ts";
import { readSettings } from "./member-settings.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-member-settings-"));
after(() => rmSync(dir, { recursive: true, force: true }));

const file = join(dir, "etclite.yml");
writeFileSync(file, "data-dir: /file/data\nbackup-to: /file/backup\n");

const variables = { ETCD_DATA_DIR: "/env/data", ETCD_WAL_DIR: "/env/wal", ETCD_BACKUP_TO: "/env/backup" };

/** Parses a command line of `utl repair`, without running the repair. */
async function callOf(argv: readonly string[]): Promise<CommandCall> {
  const calls: CommandCall[] = [];
  const repair = utlCommands.commands!.find((command) => nameOf(command) === "repair")!;
  const root = {
    ...utlCommands,
    commands: [{ ...repair, run: async (call: CommandCall) => calls.push(call) }],
  };

  await runCommand(root, ["repair", ...argv], { out: assert.fail, err: assert.fail });
  return calls[0]!;
}

/** Returns the data directory, the WAL's and the backup target. */
async function pathsOf(argv: readonly string[], env: Environment = {}): Promise<string[]> {
  const { config } = await readSettings("repair", await callOf(argv), env);
  return [config.dataDir, config.walDir, config.backupTo];
}

describe("the settings of `utl repair`", () => {
  it("are the server's flags, in any order with its own", async () => {
    const argv = "--pre-vote --dry-run --name a -w json --backup-to=/backup --data-dir /data --timeout 1s";
    const call = await callOf(argv.split(" "));
    const { config, hasOnlyDirs } = await readSettings("repair", call, {});

    assert.deepEqual(
      [config.name, config.dataDir, config.backupTo, hasOnlyDirs],
      ["a", "/data", "/backup", false],
    );
    assert.deepEqual([call.flags.bool("dry-run"), call.flags.string("write-out")], [true, "json"]);
  });

  it("are the variables, if no flag names the member", async () => {
    assert.deepEqual(await pathsOf(["--dry-run"], variables), ["/env/data", "/env/wal", "/env/backup"]);
    assert.deepEqual(await pathsOf([], { ETCD_CONFIG_FILE: file }), ["/file/data", "", "/file/backup"]);
    assert.deepEqual(await pathsOf([], { ETCD_NAME: "a" }), ["a.etcd", "", ""]);
  });

  it("prefer a flag to its variable, and to the file of a variable", async () => {
    const argv = ["--data-dir", "/data", "--backup-to", ""];
    assert.deepEqual(await pathsOf(argv, { ...variables, ETCD_CONFIG_FILE: file }), [
      "/data",
      "/env/wal",
      "",
    ]);
  });

  it("need not be complete where a repair does not read them", async () => {
    const env = { ETCD_LISTEN_CLIENT_URLS: "http://0.0.0.0:2379", ETCD_ROOT_PASSWORD_FILE: "/password" };
    assert.deepEqual(await pathsOf(["--name", "a", "--data-dir", "/d"], env), ["/d", "", ""]);
  });

  it("ignore the variables with --config-file, and with only the directories", async () => {
    const env = { ...variables, ETCD_CONFIG_FILE: "missing.yml", ETCD_ELECTION_TIMEOUT: "invalid" };

    assert.deepEqual(await pathsOf(["--config-file", file], env), ["/file/data", "", "/file/backup"]);
    assert.deepEqual(await pathsOf(["--config-file", file, "--data-dir=/d"], env), [
      "/d",
      "",
      "/file/backup",
    ]);
    assert.deepEqual(await pathsOf(["--data-dir", "/d", "--dry-run"], env), ["/d", "", ""]);
    assert.deepEqual(await pathsOf(["--data-dir", "/d", "--wal-dir", "/w"], env), ["/d", "/w", ""]);
  });

  it("must name a member", async () => {
    const missing = /repair requires --data-dir or --config-file/;
    await assert.rejects(pathsOf([], { ETCD_LOG_LEVEL: "warn", ETCD_SERVICE_HOST: "10.0.0.1" }), missing);
    await assert.rejects(pathsOf(["--backup-to", "/backup"]), missing);
  });

  it("are rejected if a flag would have no effect", async () => {
    await assert.rejects(pathsOf(["--data-dir", "/d", "--dryrun"]), /not defined: -dryrun/);
    await assert.rejects(pathsOf(["--data-dir", "/d", "--backup-too=/b"]), /did you mean --backup-to\?/);
    await assert.rejects(pathsOf(["--name", "a", "stray", "--backup-to=/b"]), /"stray" is not a valid flag/);
    await assert.rejects(pathsOf(["--config-file", file, "--backup-to=/b"]), /--config-file replaces/);
  });
});

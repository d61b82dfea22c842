/** A flag of etclite's that names items accumulates when it is repeated. etcd's flags keep etcd's rule. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { localCommands } from "../../src/cmd/dev/commands.ts";
import { processIo } from "../../src/cmd/etcdctl/io.ts";
import { ctlCommands } from "../../src/cmd/etcdctl/main.ts";
import { utlCommands } from "../../src/cmd/etcdutl/main.ts";
import { type Command, nameOf } from "../../src/cmd/flags/command.ts";
import { type Flag, parseArgv } from "../../src/cmd/flags/flags.ts";
import { initCommands, withSecretCommands } from "../../src/cmd/init/commands.ts";
import { readCommandLine } from "../../src/config/command-line.ts";
import { entries } from "../../src/config/config.ts";
import { readYamlSettings } from "../../src/config/yaml-file.ts";
import { etcdCommands } from "./etcd-commands.ts";

/** The text flags whose value is one thing, so that the last one wins. Any other must accumulate. */
const singleValued: ReadonlySet<string> = new Set([
  ...["address", "name", "context", "log-level", "separator", "under", "at-time", "to-time", "timeline"],
  ...["backup-to", "shared-log", "witness", "from", "from-etcd", "to", "to-etcd", "out"],
  ...["data-dir", "wal-dir", "from-wal-dir", "temp-dir", "witness-dir"],
  ...["config-file", "cluster-secret-file", "key-file", "password-file", "shared-log-password-file"],
  // `utl restore` takes these from etcdutl's `snapshot restore`.
  ...["initial-cluster", "initial-cluster-token", "initial-advertise-peer-urls"],
]);

function flagsOf(path: string, command: Command): { path: string; flag: Flag }[] {
  const own = [...(command.flags ?? []), ...(command.persistentFlags ?? [])].map((flag) => ({ path, flag }));
  return [...own, ...(command.commands ?? []).flatMap((child) => flagsOf(`${path} ${nameOf(child)}`, child))];
}

function addedFlags(): { path: string; flag: Flag }[] {
  const asEtcdctl = flagsOf("ctl", ctlCommands(processIo(), { showsExtensions: false }));
  const isEtcds = (path: string, { name }: Flag) => {
    if (!path.startsWith("ctl")) return path === "utl" || etcdCommands.has(path);
    if (path !== "ctl" && !etcdCommands.has(path)) return false;

    const named = asEtcdctl.find((other) => other.path === path && other.flag.name === name);
    return named !== undefined && !named.flag.isHidden;
  };

  return [
    ...flagsOf("ctl", ctlCommands(processIo(), { showsExtensions: true })),
    ...flagsOf("utl", withSecretCommands(utlCommands)),
    ...[...localCommands.commands!, ...initCommands].flatMap((command) => flagsOf(nameOf(command), command)),
  ].filter(({ path, flag }) => !flag.isHidden && !isEtcds(path, flag));
}

it("accumulates every added flag of a command that is not known to have one value", () => {
  const flags = addedFlags().filter(
    ({ flag }) => flag.kind.startsWith("string") && !singleValued.has(flag.name),
  );
  assert.ok(flags.some(({ path, flag }) => path === "ctl user add" && flag.name === "grant"));

  for (const { path, flag } of flags) {
    const { values } = parseArgv([`--${flag.name}=a`, `--${flag.name}=b`], [flag]);
    assert.equal(values.text(flag.name), "[a,b]", `${path} --${flag.name}`);
  }
});

it("accumulates the server's added lists, and none of etcd's", () => {
  const lists = entries.filter(([, { kind }]) => kind.type === "list");
  assert.ok(lists.length > 2);

  for (const [field, { flag, isExtension }] of lists) {
    const { values } = readCommandLine([`--${flag}=a`, `--${flag}=b`]);
    assert.deepEqual(values.get(field), isExtension ? ["a", "b"] : ["b"], flag);
  }
});

it("lets the last spelling of a list win in a file", () => {
  const { plain } = readYamlSettings(
    "client-transport-security: {Allowed-CN: [a], allowed-cn: [b]}",
    "a.yml",
  );
  assert.deepEqual(plain.get("clientCertAllowedCn"), ["b"]);
});

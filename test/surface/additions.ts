/** Collects what etclite adds to etcd from the tables that the product itself uses. */
import { basename } from "node:path";
import { extensionServices } from "../../src/api/grpc/services.ts";
import { authOffMarkerPrefix } from "../../src/backup/auth-off-marker.ts";
import { formatName } from "../../src/backup/names.ts";
import { markerPrefix } from "../../src/backup/target-identity.ts";
import { trustRecordPrefix } from "../../src/backup/trust-records.ts";
import { carriedFiles, tokenRecordName } from "../../src/cmd/etcdctl/cluster-setup.ts";
import { contextPath } from "../../src/cmd/etcdctl/context-file.ts";
import { processIo } from "../../src/cmd/etcdctl/io.ts";
import { ctlCommands } from "../../src/cmd/etcdctl/main.ts";
import { utlCommands } from "../../src/cmd/etcdutl/main.ts";
import { type Command, nameOf } from "../../src/cmd/flags/command.ts";
import { withSecretCommands } from "../../src/cmd/init/commands.ts";
import { commands as topLevelCommands } from "../../src/cmd/overview.ts";
import { methodsOf } from "../../src/codec/services.ts";
import { entries } from "../../src/config/config.ts";
import { incompleteMarker, names, quarantinePrefix, stagingNames } from "../../src/datadir/layout.ts";
import type { RaftIndex, Revision } from "../../src/lib/ids.ts";
import { problemKinds } from "../../src/lib/problems.ts";
import { membersFileOf } from "../../src/server/known-members.ts";
import { trustRecordOf } from "../../src/server/trust/trust-record.ts";
import { etcdCommands } from "./etcd-commands.ts";

/** Returns the complete name of each command that has no subcommands. */
function leavesOf(name: string, { commands }: Command): string[] {
  if (commands === undefined) return [name];
  return commands.flatMap((child) => leavesOf(`${name} ${nameOf(child)}`, child));
}

function addedCommands(): string[] {
  const all = [
    ...Object.keys(topLevelCommands).filter((name) => name !== "ctl" && name !== "utl"),
    ...leavesOf("ctl", ctlCommands(processIo(), { showsExtensions: true })),
    ...leavesOf("utl", withSecretCommands(utlCommands)),
  ];
  return all.filter((name) => !etcdCommands.has(name));
}

function addedMethods(): string[] {
  const own = extensionServices.filter(({ typeName }) => typeName.startsWith("etclitepb."));
  return own.flatMap((service) => methodsOf(service)).map(({ path }) => path.replace("/etclitepb.", ""));
}

function namesOnHost(): string[] {
  const paths = [
    membersFileOf({ name: "NAME", clusterSecretFile: "SECRET", initialClusterToken: "" }),
    trustRecordOf("SECRET"),
    contextPath({ ...processIo(), env: { HOME: "home" } })!,
  ];
  return [...Object.values(carriedFiles), tokenRecordName, ...paths.map((path) => basename(path))];
}

function namesInBackup(): string[] {
  const timeline = "<timeline>";
  const point = { timeline, index: 1 as RaftIndex, revision: 1 as Revision, atMs: 1 };
  const files = [
    formatName({ kind: "metadata", timeline }),
    formatName({ kind: "snapshot", ...point }),
    formatName({ kind: "entries", ...point, firstIndex: point.index }),
  ];
  const prefixes = [markerPrefix, trustRecordPrefix, authOffMarkerPrefix];
  return [...files.map((name) => name.replace(/\d[\d-]+/, "*")), ...prefixes.map((prefix) => `${prefix}*`)];
}

/** The additions, by the title of their section. */
export const additions: Readonly<Record<string, readonly string[]>> = {
  Commands: addedCommands(),
  Settings: entries.filter(([, { isExtension }]) => isExtension).map(([, { flag }]) => flag),
  Methods: addedMethods(),
  "Kinds of problem": Object.keys(problemKinds),
  "Names in the data directory": [
    ...Object.values(names),
    ...Object.values(stagingNames),
    incompleteMarker("*"),
    `${quarantinePrefix}*`,
  ],
  "Names elsewhere on a host": namesOnHost(),
  "Names in a backup": namesInBackup(),
};

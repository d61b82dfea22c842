/**
 * Starts a member from real data directories in which one entry, or the database with the WAL, is missing,
 * empty, zeroed or renamed.
 */
import assert from "node:assert/strict";
import { existsSync, linkSync, readdirSync, renameSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fillFile } from "../../framework/corrupt-files.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import type { Random } from "../../framework/random.ts";
import { tool } from "../../framework/tools.ts";
import { untilRedundant } from "../witness/test-witness.ts";
import {
  copy,
  entriesIn,
  filesIn,
  type ObservedCluster,
  remove,
  type Shape,
  Violation,
} from "./observed-cluster.ts";
import { Operator } from "./operator.ts";

export const faults = {
  missing: remove,
  empty(path: string) {
    if (statSync(path).isFile()) writeFileSync(path, "");
    else for (const name of readdirSync(path)) remove(join(path, name));
  },
  zeroed(path: string) {
    for (const file of filesIn(path)) fillFile(file, 0);
  },
  renamed: (path: string) => renameSync(path, `${path}.old`),
};

/** What happens to a directory before its last run. */
const origins = {
  stopped: async () => {},
  killed: async () => {},
  async repaired(site: ObservedCluster) {
    await site.serve();
    await site.write();
    await site.stop();
    faults.zeroed(site.first.storePath("store/store.db"));
    await mustExec(site.binary, ["utl", "repair", "--data-dir", site.first.dataDir]);
  },
  async converted(site: ObservedCluster) {
    site.first.start({ "initial-cluster-state": "new", "enable-grpc-gateway": true }, await tool("etcd"));
    await site.write();
    await site.stop();
  },
  async snapshot(site: ObservedCluster) {
    for (const peer of site.peers) peer.settings = { "snapshot-count": 5, "snapshot-catchup-entries": 1 };
    await site.serve();
    await site.first.process!.stop();
    await site.write(30, site.peers[0]);
    // A running leader retains the entries of a follower that was active in the last two election timeouts.
    await site.stop();
    await site.serve();
    assert(existsSync(site.first.storePath("store.2")), "the leader has sent no snapshot");
  },
};
export type Origin = keyof typeof origins;

export function originsOf({ size }: Shape): Origin[] {
  if (size === 1) return ["stopped", "killed", "repaired", "converted"];
  return size === 2 ? ["killed"] : ["stopped", "killed", "snapshot"];
}

export interface Trial {
  readonly name: string;
  /** Resolves with a note for the report. */
  run(random: Random): Promise<string>;
}

/** Creates the directory. Its trials share the site's ports, and must run one at a time. */
export async function stateTrials(site: ObservedCluster, origin: Origin): Promise<Trial[]> {
  const { first, shape } = site;
  await origins[origin](site);
  await site.serve();
  await site.write();
  if (shape.size === 1 && shape.backup === "none") await site.saveSnapshot();
  if (site.witness) await untilRedundant(site.members.map(({ process }) => process!.clientPort));
  await site.uploaded();
  await (origin === "killed" ? site.kill() : site.stop());
  const [{ keys, issued }, image] = [site, join(site.dir, "image")];
  copy(site.disks, image);
  const entries = entriesIn(first.path()).filter((name) => !/(^|\/)(lost|corrupt)-/.test(name));
  const both = entries.filter((name) => /^wal$|\/store(\.2)?$/.test(name));
  const bothFiles = entries.filter((name) => /^wal\/.*\.wal$|\/store\.db$/.test(name));
  const hasBytes = (name: string) => filesIn(first.path(name)).some((file) => statSync(file).size > 0);
  return [...entries.map((name) => [name]), both, bothFiles, ["snap", "wal"]].flatMap((names) =>
    Object.entries(faults)
      .filter(([fault]) => /missing|renamed/.test(fault) || names.some(hasBytes))
      .map(([fault, inject]) => ({
        name: `${names.join("+")} ${fault}`,
        run(random: Random) {
          copy(image, site.disks);
          Object.assign(site, { keys, issued });
          for (const name of names) inject(first.path(name));
          return checkStart(site, random, names, origin);
        },
      })),
  );
}

async function checkStart(
  site: ObservedCluster,
  random: Random,
  names: readonly string[],
  origin: Origin,
): Promise<string> {
  const { first, shape } = site;
  first.notePrecious();
  first.configure();
  // A second link shows whether the server has deleted the database.
  const link = join(site.disks, "database");
  const database = filesIn(first.path()).find(
    (file) => /\/store(\.2)?\/store\.db$/.test(file) && statSync(file).size > 0,
  );
  if (database && shape.size === 1) linkSync(database, link);
  const { stdout, stderr } = await exec(site.binary, ["utl", "check", "--config-file", first.configFile]);
  for (const member of site.all.slice(1)) member.start();
  if (shape.size === 3) await site.serve(site.peers);
  first.start();
  const outcome = await first.outcome();
  const log = first.log().join("\n");
  const operator = new Operator(site, random);
  const keys = typeof outcome === "string" ? await operator.recover() : outcome;
  const isOnlyCopy = shape.size === 1 && shape.backup === "none";
  const mayLose = isOnlyCopy && names.some((name) => /^wal(\/etclite)?$|\.wal$/.test(name));
  if (mayLose) site.keys = site.keys.slice(0, keys.length);
  // Without a database, a WAL or a backup, nothing records the last revision.
  if (isOnlyCopy && names.length > 1 && keys.length === 0) site.issued = 0;
  site.checkKeys(keys);
  await site.write(1);
  await first.checkPrecious();
  if (existsSync(link) && statSync(link).nlink < 2)
    throw new Violation("nothing is deleted", `${database} is gone`);
  const [line = stderr, action = ""] = /^start: ([^:]+):.*/m.exec(stdout) ?? [];
  const did = typeof outcome === "string" ? outcome : "served";

  checkHealed(did, shape, origin, names);
  assert(
    hasTriedToHeal(action, log, names, shape) || agrees(action, typeof outcome !== "string", log, shape),
    `utl check printed "${line}", but the server: ${did}`,
  );
  return [action, ...operator.followed].join(", ");
}

/** A member whose WAL is intact and has a base must serve. A converted WAL may start after a snapshot. */
function checkHealed(did: string, { size, backup }: Shape, origin: Origin, names: readonly string[]): void {
  const hasBase = size > 1 || backup !== "none" || origin !== "converted";
  const hitsOnlyDatabase = names.every((name) => /\/store(\.2)?(\/store\.(db|values).*)?$/.test(name));
  if (hasBase && hitsOnlyDatabase) assert.equal(did, "served", `a repair would lose nothing, but: ${did}`);
}

/**
 * Without its position in the backup, a member tries to heal, but must not choose a history. Without
 * `automatic`, it must not install a loss.
 */
function hasTriedToHeal(action: string, log: string, names: readonly string[], { backup }: Shape): boolean {
  if (action === "heal" && backup !== "restore") return log.includes("tries to repair or restore");

  const lacksPosition = names.some((name) => /^snap(\/etclite)?$/.test(name));
  return action === "heal" && lacksPosition && log.includes("failed to repair or restore");
}

/**
 * Whether the server did what `utl check` has announced. That does not contact the peers, which may replace
 * the member.
 */
function agrees(action: string, isServing: boolean, log: string, { size }: Shape): boolean {
  const [hasRestored, hasHealed] = [
    log.includes("restored the backup"),
    log.includes("tries to repair or restore"),
  ];
  const verdicts: Record<string, boolean> = {
    serve: isServing && !hasRestored && !hasHealed,
    refuse: !isServing,
    wait: !isServing,
    restore: isServing && hasRestored,
    heal: isServing && hasHealed,
    rejoin: isServing && size > 1,
    create: !log.includes("restarting local member") || hasRestored,
    "set aside": log.includes("moved files aside"),
  };
  return verdicts[action] === true;
}

/**
 * What etcd's runbooks do to a member's files with `cp`, `tar`, `mv` and `rm`, sometimes before the server
 * has stopped.
 */
import { copyFileSync, mkdirSync, mkdtempSync, renameSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { copy, digestOf, filesIn, type ObservedCluster, remove, Violation } from "./observed-cluster.ts";
import { faults } from "./states.ts";

/** Each changes `path`. `backup` is the same directory in an earlier copy of the stopped member. */
const actions = {
  /** Like tar, this replaces the files that the backup has, and leaves the others. */
  copy(path: string, backup: string) {
    for (const file of filesIn(backup)) {
      const to = join(path, relative(backup, file));
      remove(to);
      mkdirSync(dirname(to), { recursive: true });
      copyFileSync(file, to);
    }
  },
  move(path: string, backup: string) {
    renameSync(path, mkdtempSync(`${backup}.replaced-`));
    renameSync(backup, path);
  },
  empty: (path: string) => faults.empty(path),
};

/** Paths in the data directory. */
const targets = {
  dir: [""],
  snap: ["member/snap"],
  wal: ["member/wal"],
  parts: ["member/snap", "member/wal"],
};

const serverStates = ["running", "killed", "stopped"] as const;

type Choices = [keyof typeof actions, keyof typeof targets, (typeof serverStates)[number]];
export type Runbook = `${Choices[0]}-${Choices[1]}-${Choices[2]}`;

export const runbookNames = Object.keys(actions).flatMap((action) =>
  Object.keys(targets).flatMap((target) =>
    serverStates.map((state) => `${action}-${target}-${state}` as Runbook),
  ),
);

export const isRunbook = (name: string): name is Runbook => runbookNames.includes(name as Runbook);

/**
 * Makes a cold backup of the first member, writes more keys, and changes its files. All members are stopped
 * before and after.
 */
export async function followRunbook(site: ObservedCluster, name: Runbook): Promise<void> {
  const [action, target, state] = name.split("-") as Choices;
  const { dataDir } = site.first;
  const backup = join(mkdtempSync(join(site.dir, "cold-")), "data");

  await site.serve();
  await site.stop();
  copy(dataDir, backup);

  await site.serve();
  await site.write();
  // A snapshot moves the writes into SQLite's -wal file, which a kill leaves behind.
  await site.saveSnapshot();
  await site.uploaded();

  const change = () => {
    for (const path of targets[target]) actions[action](join(dataDir, path), join(backup, path));
  };
  if (state === "running") {
    await changeWhileRunning(site, change, targets[target]);
  } else {
    await (state === "killed" ? site.kill() : site.stop());
    change();
  }
  await site.kill();
  remove(dirname(backup));
}

async function changeWhileRunning(
  site: ObservedCluster,
  change: () => void,
  paths: readonly string[],
): Promise<void> {
  const { first } = site;
  const violation = (detail: string) => new Violation("a replaced directory is left alone", detail);
  const contents = () =>
    paths.flatMap((path) => filesIn(join(first.dataDir, path))).map((file) => `${file} ${digestOf(file)}`);

  // The pause keeps the server's writes from before the change out of the comparison.
  first.process!.signal("SIGSTOP");
  change();
  const before = contents();
  first.process!.signal("SIGCONT");

  // This write changes no key, so it does not matter whether it survives.
  await first.call("lease/grant", { TTL: 1 }).catch(() => {});
  await eventually("the server exits", () => !first.isRunning).catch(({ message }: Error) => {
    throw violation(message);
  });

  const hasReason = first.log().some((line) => line.includes("moved, deleted or replaced"));
  if (!hasReason) throw violation(`the server exited with: ${first.log().at(-1)}`);

  const after = contents();
  if (after.join() !== before.join()) throw violation(`[${before}] became [${after}]`);
}

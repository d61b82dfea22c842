/** `utl backups --remove-replaced`: the only code that deletes a history other than a server's own. */
import { type Catalog, listErrorsOf, readCatalog } from "../../../backup/catalog.ts";
import { revisionOf } from "../../../backup/compare.ts";
import { type History, sourcesAfter } from "../../../backup/histories.ts";
import { planRestore } from "../../../backup/plan-restore.ts";
import { logFiles, runAhead, verifyFile } from "../../../backup/read-files.ts";
import {
  type ReplacedHistory,
  removeHistory,
  replacedHistories,
} from "../../../backup/replaced-histories.ts";
import type { BackupTarget } from "../../../backup/target.ts";
import { describeTimeline } from "../../../backup/timeline-file.ts";
import { messageOf } from "../../../lib/caught.ts";
import { humanBytes } from "../../../lib/human-bytes.ts";

export function describeReplaced({ history, successor, bytes }: ReplacedHistory): string {
  const end = `up to revision ${revisionOf(history)}`;
  return `${describeTimeline(history.tip)}, ${end}, ${humanBytes(bytes)}; its successor is ${describeTimeline(successor.tip)}`;
}

/**
 * Calls `report` with one line per deleted history. It can be repeated after an interruption.
 * @throws Error before any deletion if the listing is incomplete or a successor cannot be read, or if a file
 * cannot be deleted.
 */
export async function removeReplaced(target: BackupTarget, report: (line: string) => void): Promise<void> {
  const listed = replacedHistories(await readCompleteCatalog(target));
  if (listed.length === 0) return report("No history has been replaced, so nothing was removed.");

  const successors = new Set(listed.map(({ successor }) => successor));
  for (const successor of successors) await verifyLatestPoint(target, successor);

  // The verification may have taken hours. A history that has grown meanwhile is in use, and no longer counts
  // as replaced.
  const replaced = replacedHistories(await readCompleteCatalog(target));
  if (tipsOf(replaced) !== tipsOf(listed)) {
    throw new Error("nothing was removed, because the histories have changed meanwhile: list them again");
  }

  for (const one of replaced) {
    await removeHistory(target, one);
    report(`Removed: ${describeReplaced(one)}`);
  }
}

const tipsOf = (replaced: readonly ReplacedHistory[]): string =>
  replaced.map(({ history }) => history.tip.id).join();

/** An unreadable timeline may continue a history that appears replaced, or depend on its files. */
async function readCompleteCatalog(target: BackupTarget): Promise<Catalog> {
  const catalog = await readCatalog(target, { mayBlock: true });
  const timelines = [...catalog.timelines.values()];
  const [error] = [...listErrorsOf(timelines), ...timelines.flatMap(({ infoError }) => infoError ?? [])];
  if (error === undefined) return catalog;
  throw new Error(`nothing was removed: ${error}; make that timeline readable, or move it out of the target`);
}

async function verifyLatestPoint(target: BackupTarget, history: History): Promise<void> {
  try {
    const { snapshots, chain } = planRestore([history], {});
    const snapshot = snapshots[0]!;
    await verifyFile(target, snapshot);

    const files = logFiles(target, sourcesAfter(history, snapshot.index), snapshot.index, chain.to.index);
    const verified = runAhead(
      files,
      (file) => verifyFile(target, file),
      ({ bytes }) => bytes,
    );
    for await (const { result } of verified) await result;
  } catch (error) {
    throw new Error(
      `nothing was removed, because ${describeTimeline(history.tip)} cannot be restored: ${messageOf(error)}`,
    );
  }
}

/** How far back the WAL of a running member reaches. */
import type { WalExtent } from "../../server/corruption/prospects.ts";
import { firstIndexIn, type WalFiles } from "../../storage/wal/salvage.ts";
import { listSegments } from "../../storage/wal/segment-list.ts";
import { isReplacedSegment } from "../../storage/wal/segment-name.ts";

/** Reads one entry. @throws if the WAL cannot be read. */
export async function walExtentOf(walFiles: WalFiles): Promise<WalExtent> {
  const { segments, broken } = await listSegments(walFiles.disk, walFiles.dir);
  const hasReplacedSegments = broken.some(isReplacedSegment);

  const firstIndex = (await firstIndexIn(walFiles, segments[0]!)) ?? segments[0]!.firstIndex;
  return { afterIndex: Math.max(0, firstIndex - 1), hasReplacedSegments };
}

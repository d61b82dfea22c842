/** Lists a directory of any size in sorted order, in bounded memory and without blocking the event loop. */
import { on } from "node:events";
import { readdir, stat } from "node:fs/promises";
import { setImmediate as nextIteration } from "node:timers/promises";
import { startWorker } from "../runtime/start-worker.ts";

export interface NameQuery {
  readonly dir: string;
  readonly prefix: string;
  /** Only names that sort after this one are listed. */
  readonly after: string;
  /** Maximum number of names selected per pass over a large directory. */
  readonly passNames: number;
}

/** A page of names, which is empty at the end, or the error of a system call. */
export type NameMessage = readonly string[] | { readonly message: string; readonly code: unknown };

export const pageNames = 1000;
/** About 6,000 entries files on ext4. */
const smallDirBytes = 768 * 1024;

/** Yields pages of at most 1,000 names. @throws the errors of `node:fs`. */
export async function* sortedNames(
  dir: string,
  prefix: string,
  after: string,
): AsyncGenerator<readonly string[], void, undefined> {
  if ((await stat(dir)).size > smallDirBytes) {
    yield* sortedNamesInWorker({ dir, prefix, after, passNames: 250_000 });
    return;
  }
  const names = (await readdir(dir)).filter((name) => name > after && name.startsWith(prefix)).sort();
  for (let at = 0; at < names.length; at += pageNames) {
    await nextIteration();
    yield names.slice(at, at + pageNames);
  }
}

/**
 * Bun and Deno read an entire directory at once even with `opendir`, so large directories are read in a
 * worker (sorted-names-worker.ts).
 */
export async function* sortedNamesInWorker(
  query: NameQuery,
): AsyncGenerator<readonly string[], void, undefined> {
  const worker = startWorker("backup/sorted-names-worker.ts");
  worker.postMessage(query);
  try {
    for await (const [received] of on(worker, "message", { close: ["exit"] })) {
      const message = received as NameMessage;
      if ("message" in message) throw Object.assign(new Error(message.message), { code: message.code });
      if (message.length === 0) return;
      await nextIteration();
      worker.postMessage(query);
      yield message;
    }
    throw new Error("the listing thread exited before the end of the directory");
  } finally {
    void worker.terminate();
  }
}

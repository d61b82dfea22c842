/**
 * Performs one durable operation as Bun would on macOS, for drive-cache.slow.test.ts. Arguments: the
 * operation, and a directory. It appends the outcome to the file `calls` there, as the stand-in for the C
 * library does with each call.
 */
import { appendFileSync, openSync } from "node:fs";
import { join } from "node:path";

const [operation = "", dir = ""] = process.argv.slice(2);
const record = (line: string) => appendFileSync(join(dir, "calls"), `${line}\n`);

Object.defineProperty(process, "platform", { value: "darwin" });
const { nodeDisk } = await import("../disk/disk.ts");
const { flushDriveCacheBlocking, flushesDriveCache } = await import("../disk/drive-cache.ts");

async function write(name: string): Promise<void> {
  const file = await nodeDisk.open(join(dir, name), "create");
  await file.writeDurably(new Uint8Array(100), 0).finally(() => file.close());
  record(`acknowledged ${name}`);
}

const operations: Record<string, () => unknown> = {
  write: () => write("segment"),
  overtake: () => Promise.all([write("stalled"), write("segment")]),
  directory: () => nodeDisk.syncDir(dir),
  blocking: () => flushDriveCacheBlocking(openSync(join(dir, "values"), "w")),
};

try {
  await operations[operation]!();
  record(flushesDriveCache() ? "done" : "done, with a warning");
} catch (error) {
  record(`failed with ${(error as NodeJS.ErrnoException).code}`);
}

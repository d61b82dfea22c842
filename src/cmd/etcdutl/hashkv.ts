/**
 * `etcdutl hashkv`: computes the history hash that members compare, for a database file or an etclite data
 * directory.
 */

import { stat } from "node:fs/promises";
import { nodeDisk } from "../../lib/runtime/disk.ts";
import { finish } from "../../lib/steps.ts";
import { textTable } from "../../lib/text-table.ts";
import { openStopped } from "../../server/datadir/open-stopped.ts";
import { MvccStore } from "../../state/mvcc/store.ts";
import type { CommandCall } from "../flags/command.ts";
import { ExitCode, failWith, goFileError } from "./exit-codes.ts";
import { type HashKv, hashFile } from "./hash-file.ts";
import { rejectNonSnapshot } from "./hash-trailer.ts";

const heads = ["hash", "hash revision", "compact revision"];

const printers: Readonly<Record<string, (hash: HashKv) => string>> = {
  simple: (hash) => `${rowOf(hash).join(", ")}\n`,
  fields: ({ hash, hashRevision, compactRevision }) =>
    `"Hash" : ${hash}\n"Hash revision" : ${hashRevision}\n"Compact revision" : ${compactRevision}\n`,
  json: ({ hash, hashRevision, compactRevision }) =>
    `${JSON.stringify({ hash, hashRevision, compactRevision })}\n`,
  table: (hash) => textTable(heads, [rowOf(hash)], { align: "right" }),
};

export async function hashKv({ flags, args, output }: CommandCall): Promise<number> {
  const path = args[0]!;
  const format = flags.string("write-out");
  if (format !== "protobuf" && !Object.hasOwn(printers, format)) {
    return failWith(output, ExitCode.badFeature, "unsupported output format");
  }
  try {
    const revision = Number(flags.int("rev"));
    const isDir = (await stat(path)).isDirectory();
    if (!isDir) await rejectNonSnapshot(nodeDisk, path);

    const hash = isDir
      ? await hashDir(path, revision, flags.durationMs("timeout"))
      : await hashFile(nodeDisk, path, revision);
    const print = printers[format];
    if (print === undefined) {
      return failWith(output, ExitCode.badFeature, "protobuf not supported as output format");
    }
    output.out(print(hash));
    return ExitCode.success;
  } catch (error) {
    const { message } = goFileError("stat", path, error);
    return failWith(output, ExitCode.error, message.replace(/^etcdserver: /, ""));
  }
}

/** Hashes only the backend. After a clean shutdown, the WAL has no unapplied entries. */
async function hashDir(dataDir: string, revision: number, timeoutMs: number): Promise<HashKv> {
  const { backend, close } = await openStopped(dataDir, timeoutMs);
  try {
    const store = new MvccStore({ backend, leases: { has: () => false } });
    const { hash, hashRevision, compactRevision } = finish(store.hashByRevision(revision));
    return { hash, hashRevision, compactRevision: compactRevision > 0 ? compactRevision : -1 };
  } finally {
    await close();
  }
}

function rowOf({ hash, hashRevision, compactRevision }: HashKv): string[] {
  return [hash, hashRevision, compactRevision].map(String);
}

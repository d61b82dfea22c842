/**
 * `etcdutl hashkv`: computes the history hash that members compare, for a database file or an etclite data
 * directory.
 */

import { stat } from "node:fs/promises";
import { silentLogger } from "../../lib/logger.ts";
import { nodeDisk } from "../../lib/runtime/disk/disk.ts";
import { systemClock } from "../../lib/runtime/system-clock.ts";
import { finish } from "../../lib/steps.ts";
import { textTable } from "../../lib/text-table.ts";
import { Replay } from "../../replication/raft/start/replay.ts";
import { openStopped } from "../../server/datadir/offline/open-stopped.ts";
import { unwrittenEntries } from "../../server/datadir/offline/unwritten-entries.ts";
import { MvccStore } from "../../state/mvcc/store.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { CommandCall, CommandOutput } from "../flags/command.ts";
import { ExitCode, failWith, goFileError } from "./exit-codes.ts";
import { type HashKv, hashFile } from "./hash-file.ts";
import { inspectSnapshot } from "./snapshot-input.ts";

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
    const file = isDir ? undefined : await inspectSnapshot(nodeDisk, path);

    const hash = file
      ? await hashFile(file.disk, path, revision)
      : await hashDir(path, revision, flags.durationMs("timeout"), output);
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

/** Includes the writes that a killed member has only in its WAL, but does not write them to the backend. */
async function hashDir(
  dataDir: string,
  revision: number,
  timeoutMs: number,
  output: CommandOutput,
): Promise<HashKv> {
  const { backend, close } = await openStopped(dataDir, timeoutMs);
  try {
    const replayed = await withWalTail(dataDir, backend).catch((error: Error) => {
      output.err(`Warning: hashing only the database, which lags after a crash: ${error.message}\n`);
    });
    const store = replayed ?? new MvccStore({ backend, leases: { has: () => false } });
    const { hash, hashRevision, compactRevision } = finish(store.hashByRevision(revision));
    return { hash, hashRevision, compactRevision: compactRevision > 0 ? compactRevision : -1 };
  } finally {
    await close();
  }
}

/** Resolves with undefined if the backend lacks nothing. */
async function withWalTail(dataDir: string, backend: Backend): Promise<MvccStore | undefined> {
  const entries = await unwrittenEntries(dataDir, backend);
  if (entries.length === 0) return undefined;

  return new Replay({ backend, clock: systemClock, logger: silentLogger }).preview(entries);
}

function rowOf({ hash, hashRevision, compactRevision }: HashKv): string[] {
  return [hash, hashRevision, compactRevision].map(String);
}

/**
 * `etcdutl hashkv`: computes the history hash that members compare, for a database file or an etclite data
 * directory.
 */

import { stat } from "node:fs/promises";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import type { CommandCall } from "../flags/command.ts";
import { textTable } from "../flags/text-table.ts";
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
      : await (await import("./hash-dir.ts")).hashDir(path, revision, flags.durationMs("timeout"), output);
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

function rowOf({ hash, hashRevision, compactRevision }: HashKv): string[] {
  return [hash, hashRevision, compactRevision].map(String);
}

/** The etcdutl commands that only print text. */

import { generateKey, keyFileLines } from "../../backup/keys.ts";
import { clusterVersion, etcdVersion } from "../../lib/versions.ts";
import type { CommandCall } from "../flags/command.ts";
import type { shells } from "../flags/complete.ts";
import { completionScript } from "../flags/completion-script.ts";
import { printResult } from "../flags/print-result.ts";
import { ExitCode, failWith } from "./exit-codes.ts";

/** `etcdutl completion`. */
export async function completion({ args, output }: CommandCall): Promise<number> {
  output.out(completionScript(args[0] as (typeof shells)[number], "etcdutl"));
  return ExitCode.success;
}

/** `etclite utl keygen`. */
export async function keygen(call: CommandCall): Promise<number> {
  const key = await generateKey();
  printResult(call, key, keyFileLines(key));
  return ExitCode.success;
}

/** `etcdutl version`. */
export async function version({ output }: CommandCall): Promise<number> {
  const api = clusterVersion.split(".").slice(0, 2).join(".");
  output.out(`etcdutl version: ${etcdVersion}\nAPI version: ${api}\n`);
  return ExitCode.success;
}

/** `etcdutl migrate`: explains that etclite needs no migration and what to do instead. */
export async function migrate({ output }: CommandCall): Promise<number> {
  return failWith(
    output,
    ExitCode.error,
    "etclite data directories have the same format for every etcd version and need no migration. " +
      "To switch to etcd, create an etcd data directory with `etclite utl export --to-etcd DIR`; " +
      "for an older etcd, run `etcdctl downgrade enable` before the export",
  );
}

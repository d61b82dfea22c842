/** The etcdutl commands that only print text. */
import type { CommandCall } from "../lib/command-line/command.ts";
import type { shells } from "../lib/command-line/complete.ts";
import { completionScript } from "../lib/command-line/completion-script.ts";
import { clusterVersion, etcdVersion } from "../lib/versions.ts";
import { ExitCode, failWith } from "./exit-codes.ts";

/** `etcdutl completion`. */
export async function completion({ args, output }: CommandCall): Promise<number> {
  output.out(completionScript(args[0] as (typeof shells)[number], "etcdutl"));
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
      "To switch to etcd, create an etcd data directory with `etclite utl export --to-etcd DIR`, " +
      "and migrate that with etcdutl; to downgrade a cluster, use `etcdctl downgrade`",
  );
}

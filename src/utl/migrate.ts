/** `etcdutl migrate`: explains that etclite needs no migration and what to do instead. */
import type { CommandCall } from "../lib/command-line/command.ts";
import { ExitCode, failWith } from "./exit-codes.ts";

export async function migrate({ output }: CommandCall): Promise<number> {
  return failWith(
    output,
    ExitCode.error,
    "etclite data directories have the same format for every etcd version and need no migration. " +
      "To switch to etcd, create an etcd data directory with `etclite utl export --to-etcd DIR`, " +
      "and migrate that with etcdutl; to downgrade a cluster, use `etcdctl downgrade`",
  );
}

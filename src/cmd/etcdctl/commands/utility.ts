/** The commands that need no server. */

import { etcdVersion } from "../../../lib/versions.ts";
import type { shells } from "../../flags/complete.ts";
import { completionScript } from "../../flags/completion-script.ts";
import { describeFlags } from "../../flags/flags.ts";
import type { CtlCall } from "../call.ts";
import { shownFlags } from "../global-flags.ts";

/** `completion`: prints a shell script that calls back into this binary for completions. */
export async function completion({ args, io }: CtlCall): Promise<undefined> {
  io.out(completionScript(args[0] as (typeof shells)[number], "etcdctl"));
}

/** `options`: lists the global flags. */
export async function options({ io, isNamedEtcdctl }: CtlCall): Promise<undefined> {
  const flags = shownFlags(!isNamedEtcdctl);
  io.out(`The following options can be passed to any command:\n\n${describeFlags(flags)}`);
}

export async function version({ io }: CtlCall): Promise<undefined> {
  const api = etcdVersion.split(".").slice(0, 2).join(".");
  io.out(`etcdctl version: ${etcdVersion}\nAPI version: ${api}\n`);
}

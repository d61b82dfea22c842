/** Runs `utl` in this process. */
import { isatty } from "node:tty";
import { runUtl, utlCommands } from "./etcdutl/main.ts";
import { withSecretCommands } from "./init/commands.ts";
import { output } from "./run-main.ts";

/** @param isNamed Whether the binary was invoked as etcdutl. */
export function startUtl(args: readonly string[], isNamed: boolean): Promise<number> {
  // When invoked as etcdutl, print only what etcdutl prints.
  const isTerminal = !isNamed && isatty(2);
  return runUtl(args, { ...output, isTerminal }, withSecretCommands(utlCommands));
}

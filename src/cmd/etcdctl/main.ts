/** The entry point for etcdctl's commands and etclite's extensions. Each command is loaded on demand. */
import { type Command, runCommand } from "../flags/command.ts";
import type { StoreConnector } from "./connect.ts";
import { ConnectionHints } from "./connection-hints.ts";
import { runnerFor } from "./define-command.ts";
import { authCommands } from "./definitions/auth.ts";
import { extensionCommands } from "./definitions/extensions.ts";
import { kvCommands } from "./definitions/kv.ts";
import { maintenanceCommands, type OfflineCommands } from "./definitions/maintenance.ts";
import { concurrencyCommands, utilityCommands } from "./definitions/utility.ts";
import { Exit, QuietExit } from "./exit.ts";
import { globalFlags } from "./global-flags.ts";
import type { CtlIo } from "./io.ts";

export interface CtlOptions {
  /** Lists the etclite extensions in help. They work either way. */
  readonly showsExtensions: boolean;
  readonly offline?: OfflineCommands | undefined;
  readonly connectStore?: StoreConnector | undefined;
}

export function ctlCommands(
  io: CtlIo,
  options: CtlOptions,
  connectionHints = new ConnectionHints(io, options.showsExtensions),
): Command {
  const { showsExtensions } = options;
  const run = runnerFor(io, connectionHints, options.connectStore);
  return {
    use: "etcdctl",
    short: "A simple command line client for etcd3.",
    ...(showsExtensions && {
      long: "A command-line client for etclite and etcd. Where this help says etcdctl, use `etclite ctl`.\nTo reach a store that an application embeds, pass --endpoints dir://PATH.",
    }),
    persistentFlags: globalFlags,
    commands: [
      ...kvCommands(run),
      ...maintenanceCommands(run, options),
      ...concurrencyCommands(run),
      ...authCommands(run, showsExtensions),
      ...utilityCommands(run),
      ...extensionCommands(run).map((command) => ({ ...command, isHidden: !showsExtensions })),
    ],
  };
}

const helpEnd =
  'Use "etcdctl options" for a list of global command-line options (applies to all commands).\n';

/** Runs a command line and returns the exit status. */
export async function runCtl(words: readonly string[], io: CtlIo, options: CtlOptions): Promise<number> {
  const connectionHints = new ConnectionHints(io, options.showsExtensions);
  const commands = ctlCommands(io, options, connectionHints);
  try {
    if (words[0] === "__complete") {
      const { complete } = await import("../flags/complete.ts");
      io.out(complete(commands, words.slice(1)));
      return 0;
    }
    const status = await runCommand(commands, words, io, { helpFooter: helpEnd, isBrief: true });
    if (status !== 0) await explain(io, connectionHints, undefined);
    return status;
  } catch (error) {
    if (error instanceof QuietExit) {
      await explain(io, connectionHints, undefined);
      return error.status;
    }
    if (!(error instanceof Exit)) throw error;
    await explain(io, connectionHints, error.message);
    return error.status;
  }
}

/** etcdctl's generic messages for connection problems. */
const vague =
  /^(?:context (?:deadline exceeded|canceled)|.*connection error: desc = .*|etcdserver: (?:no leader|request timed out.*)|watch is canceled by the server)$/;

/**
 * Prints a command's error and any connection hints. When invoked as etcdctl, etcdctl's message comes first.
 */
async function explain(
  io: CtlIo,
  connectionHints: ConnectionHints,
  message: string | undefined,
): Promise<void> {
  // The hints are more specific than a vague message, so they replace it.
  const isReplaceable = message !== undefined && connectionHints.isEager && vague.test(message);
  if (isReplaceable) {
    const hints = await connectionHints.hints(message);
    const errors = hints.length > 0 ? hints : [message];
    for (const error of errors) io.err(`Error: ${error}\n`);
    return;
  }

  if (message !== undefined) io.err(`Error: ${message}\n`);

  const hints = await connectionHints.hints(message ?? "unhealthy");
  const prefix = connectionHints.isEager ? "" : "etclite: ";
  for (const hint of hints) {
    if (!connectionHints.wasPrinted(hint)) io.err(`${prefix}${hint}\n`);
  }
}

/** Top-level help and unknown-command errors of `etclite`. Not used when the binary is invoked as etcd. */

import { looksLikeConfigFile } from "../config/command-line.ts";
import { nearMiss } from "../lib/near-miss.ts";
import { shellWord } from "../lib/shell-word.ts";
import { processIo } from "./etcdctl/io.ts";
import { ctlCommands } from "./etcdctl/main.ts";
import { utlCommands } from "./etcdutl/main.ts";
import { type Command, type CommandOutput, nameOf } from "./flags/command.ts";
import { initCommands, withSecretCommands } from "./init/commands.ts";

/** The description of each top-level command. */
export const commands = {
  run: "Run a command against a temporary server:  etclite run -- npm test",
  dev: "Start a local development cluster:  etclite dev --members 3",
  init: "Configure a secure cluster:  etclite init node1=10.0.0.1 node2=10.0.0.2 node3=10.0.0.3",
  join: "Add, replace, move or update a host of that cluster",
  leave: "Remove a host from that cluster",
  rotate: "Replace the secret of that cluster, or evict a stolen host",
  ctl: "Send requests to a server (etcdctl):  etclite ctl put greeting hello",
  utl: "Manage data directories, snapshots and backups offline (etcdutl)",
  "check-config": "Check a server configuration without starting a server",
  gateway: "Run a TCP proxy that forwards connections to a cluster",
  "grpc-proxy": "Run a gRPC proxy that serves many clients over a few connections",
  completion: "Print a shell completion script:  source <(etclite completion bash)",
  version: "Print version information",
  help: 'Show this help; "help COMMAND" describes a command, "help flags" lists all server flags',
};

const overview = `etclite is an etcd v3-compatible key-value store in a single binary.

Usage:
  etclite [flags]    Start a server
  etclite COMMAND

Commands:
${Object.entries(commands)
  .map(([name, description]) => `  ${name.padEnd(14)}${description}\n`)
  .join("")}
Common server flags:
  --data-dir DIR               Path to the data directory (default: default.etcd)
  --listen-client-urls URL     URLs to listen on for clients (default: http://localhost:2379)
  --advertise-client-urls URL  URLs to advertise to clients; required with --listen-client-urls
  --shared-log URL             Keep the replicated log in PostgreSQL instead of running Raft
  --config-file FILE           YAML configuration file to use instead of flags

Where a help text says "etcdctl" or "etcdutl", use "etclite ctl" or "etclite utl".
Invoked through a link named etcd, etcdctl or etcdutl, the binary behaves as that tool.
`;

/**
 * Handles help, version, completion and unknown commands, and resolves to the exit status. `start` runs the
 * binary with other arguments.
 */
export async function handleHelpOrUnknownCommand(
  [first = "", ...others]: readonly string[],
  { out, err }: CommandOutput,
  start: (argList: readonly string[]) => Promise<number>,
): Promise<number> {
  if (first === "version" || first === "-v") return start(["--version"]);

  if (first === "completion") {
    const { runCompletion } = await import("./completion.ts");
    return runCompletion(others, { out, err });
  }

  if (first === "__complete") {
    const { completeEtclite } = await import("./completion.ts");
    const ctl = { ...ctlCommands(processIo(), { showsExtensions: true }), use: "ctl" };
    const utl = { ...withSecretCommands(utlCommands), use: "utl" };
    out(completeEtclite(others, commands, [...initCommands, ctl, utl]));
    return 0;
  }

  const isHelp = first === "help" || first.startsWith("-");
  if (!isHelp) {
    const suggestion = looksLikeConfigFile(first)
      ? `--config-file ${shellWord(first)}`
      : suggestCommand(first);
    const hint = suggestion ? `; did you mean "etclite ${suggestion}"?` : "";
    err(`etclite: unknown command ${JSON.stringify(first)}${hint}\n`);
    err('Run "etclite help" for usage.\n');
    return 2;
  }

  const [topic, ...more] = others;
  if (topic === undefined || topic === "help" || topic === "version") {
    out(overview);
    return 0;
  }
  if (topic === "flags") {
    const { helpText } = await import("../config/help.ts");
    out(helpText());
    return 0;
  }

  if (Object.hasOwn(commands, topic)) return start([topic, ...more, "--help"]);
  return handleHelpOrUnknownCommand([topic], { out, err }, start);
}

/** Suggests the closest command, including etcdctl and etcdutl commands typed without `ctl` or `utl`. */
function suggestCommand(subcommand: string): string | undefined {
  const namesOf = (root: Command) => (root.commands ?? []).map(nameOf);
  const known = new Map<string, string>();
  for (const name of namesOf(withSecretCommands(utlCommands))) known.set(name, `utl ${name}`);
  for (const name of namesOf(ctlCommands(processIo(), { showsExtensions: true })))
    known.set(name, `ctl ${name}`);
  for (const name of Object.keys(commands)) known.set(name, name);
  for (const name of ["server", "serve", "start"]) known.set(name, "[flags]");
  const near = nearMiss(subcommand, [...known.keys()]);
  return near && known.get(near);
}

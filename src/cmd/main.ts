/** Entry point of the binary. Imports only the modules that the selected subcommand needs. */

import { stackOf } from "../lib/caught.ts";
import { omitMemoryFromCoreDumps } from "../lib/runtime/process/core-dumps.ts";
import { exitOnSignalsAsProcessOne, resetFatalSignals } from "../lib/runtime/process/fatal-signals.ts";
import { ignoreHarmlessSignals } from "../lib/runtime/process/harmless-signals.ts";
import { recordInheritedFds } from "../lib/runtime/process/inherited-fds.ts";
import { restartWithinReservationLimit } from "../lib/runtime/process/reservation-limit.ts";
import { exitProcess, keepOutputsBlocking, writeAll } from "../lib/runtime/process/stdio.ts";
import { enlargeThreadPool } from "../lib/runtime/process/thread-pool.ts";
import { runtimeVersionError } from "../lib/runtime/runtime-version.ts";
import { withoutSecrets } from "../lib/without-secrets.ts";
import type { StoreConnector } from "./etcdctl/connect.ts";
import { isHelpOrUnknownCommand, selectTool } from "./select-tool.ts";

/**
 * Standard output carries the tokens that commands print, so it is filtered only if it may quote a misplaced
 * secret.
 */
const hasSecretArgument = process.argv.some((arg) => withoutSecrets(arg) !== arg);

const output = {
  out: (text: string): void => {
    writeAll(1, hasSecretArgument ? withoutSecrets(text) : text);
  },
  err: (text: string): void => {
    writeAll(2, withoutSecrets(text));
  },
};

const versionError = runtimeVersionError();
if (versionError !== undefined) {
  output.err(`${versionError}\n`);
  process.exit(1);
}

keepOutputsBlocking();
resetFatalSignals();
exitOnSignalsAsProcessOne();
void ignoreHarmlessSignals();
const argv = process.argv.slice(2);
/**
 * Archive formats without links ship an `etclite` launcher, which runs `etcd` with "etclite" as its first
 * argument.
 */
const isLaunched = argv[0] === "etclite";

async function start(argList: readonly string[]): Promise<number> {
  const { name, args, isNamed } = selectTool(isLaunched ? "etclite" : process.argv0, argList);
  // A restart would corrupt arguments that are not UTF-8, which etcdctl accepts.
  if (name !== "ctl") restartWithinReservationLimit();

  if (name === "ctl" || name === "run") recordInheritedFds();

  // `run` is a server too, but the user's command would inherit its filter.
  const isService = ["server", "gateway", "grpc-proxy", "dev"].includes(name);
  if (isService) omitMemoryFromCoreDumps();

  switch (name) {
    case "server":
      return startServer(args, isNamed);
    case "ctl":
      return startCtl(args, isNamed);
    case "utl": {
      const { runUtl, utlCommands } = await import("./etcdutl/main.ts");
      const { withSecretCommands } = await import("./init/commands.ts");
      return runUtl(args, output, withSecretCommands(utlCommands));
    }
    case "gateway": {
      const { gatewayCommands } = await import("./proxy/tcp/gateway.ts");
      const { runCommand } = await import("./flags/command.ts");
      return runCommand(gatewayCommands, ["gateway", ...args], output, { helpFooter: "" });
    }
    case "grpc-proxy": {
      const { runGrpcProxy } = await import("./grpc-proxy.ts");
      return runGrpcProxy(args, output);
    }
    case "check-config": {
      const { checkConfig } = await import("./check-config.ts");
      return checkConfig(args, process.env, output);
    }
    case "run":
    case "dev": {
      const { runLocal } = await import("./dev/commands.ts");
      return runLocal(name, args, output);
    }
    case "init":
    case "join":
    case "leave":
    case "rotate": {
      const { runInit } = await import("./init/commands.ts");
      return runInit([name, ...args], output);
    }
  }
}

async function startCtl(args: readonly string[], isNamed: boolean): Promise<number> {
  const { runCtl } = await import("./etcdctl/main.ts");
  const { processIo } = await import("./etcdctl/io.ts");
  const io = processIo();

  const { rawArguments, lostBytes } = await import("./etcdctl/raw-arguments.ts");
  const ctlArgs = rawArguments(args);
  if (ctlArgs === undefined) {
    io.err(`Error: ${lostBytes}\n`);
    return 128;
  }

  const { offlineCommands } = await import("./etcdutl/main.ts");
  const connectStore: StoreConnector = async (dataDir, timeoutMs) =>
    (await import("../embed/sharing/visitor.ts")).Visitor.connect(dataDir, timeoutMs);

  // When invoked as etcdctl, print only what etcdctl prints.
  const options = { showsExtensions: !isNamed, offline: offlineCommands(output), connectStore };
  return runCtl(ctlArgs, isNamed ? { ...io, isTerminal: false } : io, options);
}

/** Also handles the command lines that name no tool: the version, the help and an unknown command. */
async function startServer(args: readonly string[], isNamed: boolean): Promise<number> {
  const wantsVersion = args.length === 1 && (args[0] === "--version" || args[0] === "-version");
  if (wantsVersion) {
    const { versionText } = await import("../member/version.ts");
    writeAll(1, versionText());
    return 0;
  }

  if (!isNamed && isHelpOrUnknownCommand(args)) {
    const { handleHelpOrUnknownCommand } = await import("./overview.ts");
    return handleHelpOrUnknownCommand(args, output, start);
  }

  await enlargeThreadPool();
  const { runServer } = await import("./run-server.ts");
  // Omit the banner when invoked as etcd: tools that parse its output, such as etcd's tests in a terminal,
  // expect only log lines.
  return runServer(args, !isNamed);
}

start(isLaunched ? argv.slice(1) : argv).then(exitProcess, (error: unknown) => {
  output.err(`${stackOf(error)}\n`);
  exitProcess(2);
});

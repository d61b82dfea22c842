/** `etclite completion`, and the `__complete` queries that its scripts make. */
import { options } from "../config/config.ts";
import type { Option } from "../config/option.ts";
import { logLevels } from "../lib/logger.ts";
import { localCommands } from "./dev/commands.ts";
import { type Command, type CommandOutput, nameOf, runCommand } from "./flags/command.ts";
import { complete, type shells } from "./flags/complete.ts";
import { checkShell, completionScript } from "./flags/completion-script.ts";
import type { Flag } from "./flags/flags.ts";
import { proxyFlags } from "./proxy/grpc/settings.ts";
import { gatewayCommands } from "./proxy/tcp/gateway.ts";

const completion: Command = {
  use: "completion [bash|zsh|fish|powershell]",
  short: "Prints a shell completion script",
  long: "Prints a script that completes etclite's commands and flags. To load it in every shell, add one of the example lines to the shell's startup file.",
  example: `  source <(etclite completion bash)                               # ~/.bashrc
  source <(etclite completion zsh)                                # ~/.zshrc, after compinit
  etclite completion fish | source                                # ~/.config/fish/config.fish
  etclite completion powershell | Out-String | Invoke-Expression  # $PROFILE`,
  checkArgs: checkShell,
  async run({ args, output }) {
    output.out(completionScript(args[0] as (typeof shells)[number], "etclite"));
    return 0;
  },
};

/** Runs `etclite completion` and resolves to the exit status. */
export function runCompletion(args: readonly string[], output: CommandOutput): Promise<number> {
  const root = { use: "etclite", short: "", commands: [completion] };
  return runCommand(root, ["completion", ...args], output, { helpFooter: "", isBrief: true });
}

/**
 * Returns the candidates for the last of `args`, in the format of `complete`. `descriptions` lists the
 * binary's commands, and `tools` holds the command trees of ctl and utl.
 */
export function completeEtclite(
  args: readonly string[],
  descriptions: Readonly<Record<string, string>>,
  tools: readonly Command[],
): string {
  const listed = Object.entries(descriptions).map(([use, text]) => ({ use, short: text.split(":  ")[0]! }));
  const trees: readonly Command[] = [
    ...tools,
    ...localCommands.commands!,
    ...gatewayCommands.commands!,
    {
      use: "grpc-proxy",
      short: "",
      commands: [{ use: "start", short: "start the grpc proxy", flags: proxyFlags }],
    },
    { use: "help", short: "", commands: [...listed, { use: "flags", short: "List all server flags" }] },
  ];
  const commands = listed.map((command) => ({
    ...trees.find((tree) => nameOf(tree) === command.use),
    ...command,
  }));
  // A command is recognized only as the first argument.
  const isServer = args[0]?.startsWith("-") === true;
  return complete(
    { use: "etclite", short: "", flags: serverFlags(), commands: isServer ? [] : commands },
    args,
  );
}

function serverFlags(): Flag[] {
  const flags = Object.values<Option>(options).map(({ flag: name, help: usage, kind }): Flag => {
    if (kind.type === "bool") return { name, usage, kind: "bool", default: false };
    // As in etcd, --log-level is parsed as text and validated later.
    const choices = "of" in kind ? kind.of : name === options.logLevel.flag && logLevels;
    return { name, usage, kind: "string", default: "", ...(choices && { choices }) };
  });
  return [
    ...flags,
    { name: "config-file", usage: "Path to a YAML or JSON configuration file.", kind: "string", default: "" },
    { name: "help", usage: "Show help.", kind: "bool", default: false },
    { name: "version", usage: "Print version information.", kind: "bool", default: false },
  ];
}

/**
 * Generates docs/reference/commands.md from the definitions that `--help` prints.
 * test/surface/commands.test.ts checks that the page is up to date, and regenerates it when WRITE_TABLES=1.
 */
import { localCommands } from "../src/cmd/dev/commands.ts";
import { processIo } from "../src/cmd/etcdctl/io.ts";
import { ctlCommands } from "../src/cmd/etcdctl/main.ts";
import { utlCommands } from "../src/cmd/etcdutl/main.ts";
import { type Command, nameOf } from "../src/cmd/flags/command.ts";
import { withSecretCommands } from "../src/cmd/init/commands.ts";
import { commands as topLevelCommands } from "../src/cmd/overview.ts";
import { markdownTable } from "./markdown-table.ts";

/** The page that shows each top-level command in use, relative to docs/reference. */
const guides: Readonly<Record<keyof typeof topLevelCommands, string>> = {
  run: "[Testing](../clients/testing.md)",
  dev: "[Testing](../clients/testing.md)",
  init: "[Production deployment](../operations/production-deployment.md)",
  join: "[Clustering](../operations/clustering.md)",
  leave: "[Clustering](../operations/clustering.md)",
  rotate: "[TLS](../operations/tls.md)",
  ctl: "[Below](#etclite-ctl)",
  utl: "[Below](#etclite-utl)",
  "check-config": "[Configuration](configuration.md)",
  gateway: "[Proxies](../operations/grpc-proxy.md)",
  "grpc-proxy": "[Proxies](../operations/grpc-proxy.md)",
  completion: "",
  version: "",
  help: "",
};

/** Help texts are plain, so Markdown must not take `<key>` for a tag, or `*` for emphasis. */
const escaped = (text: string): string => text.replace(/[<*]/g, "\\$&");

function topLevelTable(): string {
  const rows = Object.entries(topLevelCommands).map(([name, description]) => {
    // Two spaces separate a description from its example.
    const [summary = "", example] = description.split(":  ");
    const text = example === undefined ? escaped(summary) : `${escaped(summary)}: \`${example}\``;
    return [`\`${name}\``, text, guides[name as keyof typeof guides]];
  });
  return markdownTable(["Command", "Summary", "Guide"], rows);
}

/** Returns a row for each command that `--help` lists and that has no subcommands. */
function rowsOf(commands: readonly Command[], prefix = ""): string[][] {
  return commands
    .filter(({ isHidden }) => !isHidden)
    .flatMap((command) => {
      const name = prefix + nameOf(command);
      if (command.commands !== undefined) return rowsOf(command.commands, `${name} `);
      return [[`\`${name}\``, escaped(command.short)]];
    });
}

const tableOf = (commands: readonly Command[]): string =>
  markdownTable(["Command", "Summary"], rowsOf(commands));

/** Returns a subsection for each heading of the parent's help. */
function groupsOf({ commands = [] }: Command): string {
  const groups = Map.groupBy(commands, ({ group }) => group ?? "Other commands");
  return [...groups].map(([title, members]) => `### ${title}\n\n${tableOf(members)}`).join("\n");
}

/** Returns the whole page as Markdown. */
export function commandsPage(): string {
  const ctl = ctlCommands(processIo(), { showsExtensions: true });
  const utl = withSecretCommands(utlCommands);
  const dev = localCommands.commands!.find((command) => nameOf(command) === "dev")!;

  return `# Commands

<!-- Generated from src/cmd. Update with: WRITE_TABLES=1 npx bun test ./test/surface -->

Without a command, \`etclite\` starts a server with [its flags or its configuration file](configuration.md). For the arguments and flags of a command, add
\`--help\`, as in \`etclite ctl get --help\`. Through a link named \`etcd\`, \`etcdctl\` or \`etcdutl\`, the binary behaves as that tool.

${topLevelTable()}
## etclite ctl

These commands send requests to a running server, by default to \`127.0.0.1:2379\`. They have the flags and the output of \`etcdctl\`, with
[a few differences](differences.md#etcdctl). \`etclite ctl options\` lists the flags that they share, such as \`--endpoints\`.

${groupsOf(ctl)}
## etclite utl

These commands work on files and backups, and include those of \`etcdutl\`. Stop a member before you use one on its data directory.

${tableOf(utl.commands!)}
## etclite dev

These commands control [a local cluster](../clients/testing.md). Type one into the running \`etclite dev\`, or run it in another terminal, as in \`etclite dev kill leader\`.

${tableOf(dev.commands!)}`;
}

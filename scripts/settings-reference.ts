/**
 * Generates the tables in docs/reference/configuration.md and etcd-config.example.yml from the option tables.
 * A test checks that both are up to date, and regenerates them when WRITE_TABLES=1.
 */
import { optionSections } from "../src/config/config.ts";
import { gateEntries } from "../src/config/feature-gates.ts";
import { typeName } from "../src/config/kind-descriptions.ts";
import type { Option, Status } from "../src/config/option.ts";
import {
  adviceFor,
  currentForm,
  ignoredFlags,
  ignoredKeys,
  removedFlags,
  replacementOf,
} from "../src/config/removed-flags.ts";
import { markdownTable } from "./markdown-table.ts";

type Table = Readonly<Record<string, Option>>;

/** Returns the settings reference as Markdown. */
export function settingsTables(): string {
  const parts = Object.entries<Table>(optionSections).map(([title, table]) => {
    const rows = Object.values(table).map(settingRow);
    return `### ${title}\n\n${markdownTable(["Flag", "Type", "Default", "Description"], rows)}`;
  });
  const gates = gateEntries.map(([name, gate]) => [
    `\`${name}\``,
    gate.stage.toLowerCase(),
    String(gate.default),
    gate.accepted === undefined ? gate.help : `${gate.help} **No effect:** ${gate.accepted}.`,
  ]);
  parts.push(`### Feature gates\n\n${markdownTable(["Gate", "Stage", "Default", "Description"], gates)}`);
  parts.push(`### Removed and renamed flags\n\n${removedFlagTables()}`);
  const keys = Object.entries(ignoredKeys).map(([key, why]) => [`\`${key}\``, why]);
  parts.push(`### Ignored keys and flags\n\n${markdownTable(["Key", "Reason"], keys)}`);
  const silent = ignoredFlags.map((flag) => `\`--${flag}\``).join(", ");
  parts.push(`As in etcd, these flags from early releases are accepted and ignored: ${silent}.\n`);
  return parts.join("\n");
}

function settingRow({ flag, yaml, kind, defaultText, help, status, ...option }: Option): string[] {
  const key = yaml === undefined ? "No YAML key." : `YAML: \`${yaml}\`.`;
  const notes = [
    option.isExtension && "(etclite only)",
    yaml !== flag && key,
    option.yamlIsExtension && "The YAML key is etclite only.",
    status.is === "accepted" && `**No effect:** ${status.why}.`,
    status.is === "deprecated" && "**Deprecated, no effect.**",
  ];
  const displayed = defaultText === "" ? "" : `\`${defaultText}\``;
  return [`\`--${flag}\``, typeName(kind), displayed, [help, ...notes].filter(Boolean).join(" ")];
}

function stateOf(status: Status): string {
  switch (status.is) {
    case "works":
      return "supported";
    case "accepted":
      return `no effect: ${status.why}`;
    case "deprecated":
      return "deprecated, no effect";
  }
}

function removedFlagTables(): string {
  const renamed: string[][] = [];
  const graduated: string[] = [];
  const dropped = new Map<string, string[]>();
  for (const flag of Object.keys(removedFlags)) {
    const [name, replacement, advice] = [`\`--${flag}\``, replacementOf(flag), adviceFor(flag) ?? ""];
    const current = replacement && currentForm(replacement, true);
    if (!current) dropped.set(advice, [...(dropped.get(advice) ?? []), name]);
    else if (current === `--${flag.replace("experimental-", "")}`) graduated.push(name);
    else renamed.push([name, `\`${current}\``]);
  }
  const rows = [...dropped].map(([advice, names]) => [names.join(", "), advice]);
  return `These flags are [ignored](#ignored-settings) with a warning:

${markdownTable(["Flag", "Migration"], rows)}
These flags are treated as their replacement, with a warning:

${markdownTable(["Flag", "Replacement"], renamed)}
So are these, whose replacement has the same name without \`experimental-\`: ${graduated.join(", ")}.
`;
}

/**
 * Returns the example file, which lists every key with its default. Loading it is equivalent to using no
 * file.
 */
export function exampleFile(): string {
  let file = exampleHead;
  for (const [title, table] of Object.entries<Table>(optionSections)) {
    const written = Object.values(table).filter((option) => option.yaml !== undefined);
    file += `\n# ${"-".repeat(8)} ${title} ${"-".repeat(8)}\n${sectionText(written, "", 0)}`;
  }
  return file;
}

const exampleHead = `# Example etclite configuration file, listing every key with its default value. Load it with --config-file; all other
# flags and ETCD_* environment variables are then ignored. The keys are the same as etcd's, except for those marked
# "etclite only". Each key has the name of its flag, unless its comment names a different flag.
#
# Durations are strings such as '10s' or '1h30m'. etcd accepts only integers in nanoseconds, which also work in its keys. Lists
# can also be comma-separated strings. A key without a value keeps its default. To find unknown keys, run
# "etclite check-config --config-file FILE".
#
# A value can refer to environment variables, so that one file serves many devices:
#
#   name: \${DEVICE}
#   initial-cluster-token: \${DEVICE}
#   backup-to: s3://fleet-backups/\${DEVICE}
#   memory-limit: \${MEMORY:-128MiB}
#
# See docs/reference/configuration.md for the full reference.
`;

/** Formats one section: its own keys first, then its subsections. */
function sectionText(all: readonly Option[], section: string, depth: number): string {
  const indent = "  ".repeat(depth);
  const restOf = (option: Option): string => (option.yaml as string).slice(section.length);
  let text = "";
  for (const option of all.filter((one) => !restOf(one).includes("."))) {
    text += `\n${comment(option, indent)}${indent}${restOf(option)}: ${yamlDefault(option)}\n`;
  }
  const inside = new Set(
    all
      .map(restOf)
      .filter((key) => key.includes("."))
      .map((key) => key.split(".")[0] as string),
  );
  for (const name of inside) {
    const inner = all.filter((option) => restOf(option).startsWith(`${name}.`));
    text += `\n${indent}${name}:${sectionText(inner, `${section}${name}.`, depth + 1)}`;
  }
  return text;
}

function comment(option: Option, indent: string): string {
  const state = option.status.is === "works" ? "" : ` [${stateOf(option.status)}]`;
  const extensionNote = option.isExtension || option.yamlIsExtension ? " (etclite only)" : "";
  const other = option.yaml === option.flag ? "" : ` Flag: --${option.flag}.`;
  const words = `${option.help}${extensionNote}${state}${other}`.split(" ");
  let lines = "";
  let line = `${indent}#`;
  for (const word of words) {
    if (line.length + word.length + 1 > 116) {
      lines += `${line}\n`;
      line = `${indent}#`;
    }
    line += ` ${word}`;
  }
  return `${lines}${line}\n`;
}

function yamlDefault(option: Option): string {
  const { kind, default: value, defaultText } = option;
  if (kind.type === "bool" || kind.type === "integer")
    return option.zeroIsDefault ? defaultText : String(value);
  if (kind.type === "list" || (kind.type === "set" && option.flag !== "host-whitelist")) {
    return `[${(value as readonly string[]).map(quoted).join(", ")}]`;
  }
  return quoted(value === "" ? "" : defaultText);
}

const quoted = (text: string): string => `'${text.replaceAll("'", "''")}'`;

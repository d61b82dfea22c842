/** The --help output and the usage text. */
import { optionSections } from "./config.ts";
import { gateEntries } from "./feature-gates.ts";
import type { Option, Status } from "./option.ts";

/** Printed to stderr after a usage error and before the --help output. */
export const usage = `Usage:

  etclite [flags]
    Start a server. The binary can also be invoked as "etcd".

  etclite --config-file FILE
    Start a server from a YAML or JSON configuration file. Other flags and ETCD_* variables are ignored.

  etclite --version
    Print version information.

  etclite help flags | etcd --help
    List all server flags.

  etclite ctl ...
    Run the command-line client. Equivalent to invoking the binary as "etcdctl".

  etclite utl ...
    Run the offline tools. Equivalent to invoking the binary as "etcdutl".
`;

/** Returns the --help output, which is printed to stdout. */
export function helpText(): string {
  const parts = [
    "Every flag has an environment variable, such as ETCD_LISTEN_CLIENT_URLS for --listen-client-urls.\n",
    `  --config-file ''\n    Path to a YAML or JSON configuration file. If set, other flags and variables are ignored.\n`,
  ];
  for (const [title, table] of Object.entries<Readonly<Record<string, Option>>>(optionSections)) {
    parts.push(`${title}:\n${Object.values(table).map(flagText).join("")}`);
  }
  parts.push(`Feature gates (--feature-gates Name=true,Other=false):\n${gateTexts()}`);
  return parts.join("\n");
}

function flagText(option: Option): string {
  const note = noteOf(option.status);
  return `  --${option.flag} '${option.defaultText}'\n    ${option.help}${note === "" ? "" : ` [${note}]`}\n`;
}

function noteOf(status: Status): string {
  switch (status.is) {
    case "works":
      return "";
    case "accepted":
      return `no effect: ${status.why}`;
    case "deprecated":
      return "deprecated";
  }
}

function gateTexts(): string {
  return gateEntries
    .map(([name, gate]) => {
      const note = gate.accepted && `no effect: ${gate.accepted}`;
      const head = `  ${name}=true|false (${gate.stage}, default ${gate.default})`;
      return `${head}\n    ${gate.help}${note ? ` [${note}]` : ""}\n`;
    })
    .join("");
}

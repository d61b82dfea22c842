/** Definitions of the commands that etclite adds to etcdctl. */
import type { Command } from "../../flags/command.ts";
import { bool, int, newPath, repeatable, text } from "../../flags/define-flag.ts";
import type { Runner } from "../define-command.ts";

const group = "etclite extensions";

/** A subcommand of `member`. */
export const leaveCommand = (run: Runner): Command => ({
  use: "leave",
  short: "Removes the member at --endpoints from the cluster",
  long:
    "Removes the member at --endpoints from the cluster, to decommission its host. The member then shuts down.\n" +
    "The command fails while another member is a learner, for example because it is rejoining the cluster.\n",
  run: run(async () => (await import("../commands/member-leave.ts")).leave),
});

const certCommand = (run: Runner): Command => ({
  use: "cert <subcommand>",
  short: "Manages the client certificates of a cluster with a cluster secret",
  group,
  commands: [
    {
      use: "add <file>...",
      short: "Makes the cluster accept certificates that it does not list, even revoked ones",
      run: run(async () => (await import("../commands/cert.ts")).add),
    },
    {
      use: "issue <user>",
      short:
        "Issues ca.crt, USER.crt and USER.key from the cluster secret, and makes the cluster accept them",
      flags: [
        int("days", "Days until the certificate expires, or 0 for never", 3650n),
        bool(
          "offline",
          'Contact no member. The certificate is rejected until "etclite ctl cert add" adds it',
        ),
        newPath("out", "The directory for the files (default: USER)"),
      ],
      run: run(async () => (await import("../commands/cert-issue.ts")).issue),
    },
    {
      use: "list",
      short: "Lists the certificates that the cluster accepts",
      run: run(async () => (await import("../commands/cert.ts")).list),
    },
    {
      use: "revoke <serial | file | user>",
      short: "Revokes one certificate, and closes its connections",
      run: run(async () => (await import("../commands/cert.ts")).revoke),
    },
  ],
});

const witnessCommand = (run: Runner): Command => ({
  use: "witness <subcommand>",
  short: "Manages the witness of a two-member cluster",
  group,
  commands: [
    {
      use: "status",
      short: "Shows the witness's record, and fails unless either member could take over",
      run: run(async () => (await import("../commands/witness.ts")).status),
    },
    {
      use: "remove",
      short: "Removes the witness from the cluster and deletes its record",
      run: run(async () => (await import("../commands/witness.ts")).remove),
    },
  ],
});

const importHelp = `Validates the files, and writes the keys, roles and users that differ. Keys that fit into one transaction
are written atomically. After a failure, run it again. A file is the output of export, or YAML or JSON like this:

  keys:
    /config/color: blue
    /config/limits: {connections: 10}
  roles:
    reader: ["read:/config/"]
  users:
    app: {password: "\${APP_PASSWORD}", roles: [reader]}
    former-admin: {absent: true}

Several files are merged, and - is standard input. Only passwords may refer to environment variables.
With --under /app/, the whole file is data: {db: {hosts: [a]}} is the key /app/db/hosts/0.
`;

const importCommand = (run: Runner): Command => ({
  use: "import [options] <file>...",
  short: "Writes the keys, roles and users in files, where they differ",
  long: importHelp,
  example: "  etclite ctl import site.yml --prune /config/ --dry-run",
  group,
  flags: [
    bool("dry-run", "show the changes, and write nothing"),
    repeatable("prune", "delete the keys below this prefix that the files lack, unless they have a lease"),
    text("under", "store each value of any YAML or JSON file as a key below this prefix"),
  ],
  run: run(async () => (await import("../commands/import.ts")).importFiles),
});

export function extensionCommands(run: Runner): readonly Command[] {
  return [
    certCommand(run),
    {
      use: "context [name]",
      short: "Lists the contexts in the configuration file, or sets the current context",
      long: "A context is a named set of flags, stored in the YAML file specified by ETCDCTL_CONFIG\n(by default ~/.config/etclite/ctl.yaml):\n\n  current-context: home\n  contexts:\n    home: { endpoints: [127.0.0.1:2379] }\n    work: { endpoints: [https://etcd.example:2379], cacert: /etc/etcd/ca.crt, user: me }\n\nFlags and ETCDCTL_* variables override the context. --context selects a context for one command.\nWithout --context, its password or token goes only to its own endpoints, or over TLS that its CA verifies.\nWith the key config-file, which `etclite init` sets, the endpoints are the members that this host knows.",
      group,
      run: run(async () => (await import("../commands/context.ts")).context),
    },
    {
      use: "diff [options] <revision> [revision]",
      short: "Shows the changes between two revisions (the second defaults to the latest)",
      group,
      flags: [repeatable("prefix", "compare only keys with this prefix")],
      run: run(async () => (await import("../commands/diff.ts")).diff),
    },
    {
      use: "edit <key>",
      short: "Edits a value in $EDITOR and saves it, unless the key was modified concurrently",
      group,
      run: run(async () => (await import("../commands/edit.ts")).edit),
    },
    {
      use: "export [options] [prefix]",
      short: "Writes the keys of one revision as JSON, which import reads",
      long: "Writes the keys of one revision as JSON: sorted, one key per line, and in base64 if it is not UTF-8.\n",
      example: "  etclite ctl export /config/ > config.json",
      group,
      flags: [
        bool("auth", "also write the current roles and users, without their passwords"),
        bool("leased", "also write the keys that have a lease"),
        int("rev", "the revision to read (0 for the latest)"),
      ],
      run: run(async () => (await import("../commands/export.ts")).exportKeys),
    },
    {
      use: "history [options] <key>",
      short: "Shows the uncompacted versions of a key, oldest first",
      long:
        "Shows the uncompacted versions of a key with their timestamps, oldest first.\n" +
        "A binary value is only described; -w json has its bytes.\n\n" +
        "If the servers run with --audit-log, users with the root role also see the author of each change.\n" +
        "To include compacted changes, pass the audit log files with --audit-log. Each member logs only the requests that\n" +
        "it received, so pass the files of all members.\n",
      group,
      flags: [
        int("limit", "show only this many of the latest versions (0 for all)"),
        {
          name: "audit-log",
          kind: "strings",
          default: [],
          usage: "comma-separated audit log files of the members",
        },
      ],
      run: run(async () => (await import("../commands/history.ts")).history),
    },
    importCommand(run),
    {
      use: "ls [options] [prefix]",
      short: "Lists one level of the key hierarchy",
      group,
      flags: [
        text("separator", "separator between the levels of a key", "/"),
        bool("recursive", "list all levels as an indented tree"),
        bool("size", "show the keys, bytes and versions of the 100 largest entries, including deleted ones"),
      ],
      run: run(async () => (await import("../commands/ls.ts")).ls),
    },
    statusCommand(run),
    {
      use: "top",
      short: "Shows a live view of member status and activity",
      group,
      flags: [
        { name: "interval", kind: "duration", default: 2000, usage: "refresh interval" },
        int("count", "number of refreshes before exiting (0 to run until interrupted)"),
      ],
      run: run(async () => (await import("../commands/top.ts")).top),
    },
    witnessCommand(run),
  ];
}

const statusCommand = (run: Runner): Command => ({
  use: "status",
  short: "Lists every member's problems; succeeds if there are none and any one member may stop",
  group,
  flags: [
    {
      name: "wait",
      kind: "duration",
      default: 0,
      usage: "repeat the check for this long until it succeeds",
    },
  ],
  run: run(async () => (await import("../commands/status.ts")).status),
});

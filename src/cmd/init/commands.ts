/** `etclite init`, `join` and `leave`, and the commands of `utl` that use a cluster secret. */
import { messageOf } from "../../lib/caught.ts";
import { printableMessage } from "../../lib/printable.ts";
import { type Command, type CommandCall, type CommandOutput, runCommand } from "../flags/command.ts";
import { bool, newPath, repeatable, text } from "../flags/define-flag.ts";

/** Loads the implementation only when the command runs. It rejects with a message for the operator. */
const action =
  <Name extends string>(
    load: () => Promise<Record<NoInfer<Name>, (call: CommandCall) => Promise<void>>>,
    name: Name,
  ) =>
  async (call: CommandCall): Promise<number> => {
    // The messages quote the names of members and users.
    const output = { ...call.output, err: (text: string) => call.output.err(printableMessage(text)) };
    try {
      await (await load())[name]({ ...call, output });
      return 0;
    } catch (error) {
      output.err(`Error: ${messageOf(error)}\n`);
      return 1;
    }
  };

const configFile = newPath(
  "config-file",
  "The member's configuration file (default: etclite.yml in /etc/etclite if that directory exists, or else in the current one)",
);
const hostFlags = [
  configFile,
  newPath(
    "data-dir",
    "The data directory (default: /var/lib/etclite/data for /etc/etclite, or else NAME.etcd beside the file)",
  ),
  text("name", "This host's name as a member (default: that of the listed member with a local address)"),
  bool("start", "Start the systemd service, or restart it if that does not cost the quorum"),
];

export const initCommands: readonly Command[] = [
  {
    use: "init [NAME=HOST[:PORT]]...",
    short: "Configures the first host of a cluster with TLS and authentication",
    long: `Generates a cluster secret, writes this host's configuration and a context for "etclite ctl", and prints the token
for the other hosts and for a rebuild. It overwrites no configuration. If the systemd service needs access to a
directory or port, it also writes a drop-in for the unit.

List all members, or none for a single device that serves only localhost. PORT is the client port (default 2379), and the
peer port is the next one.

With --from-token, it rebuilds a lost cluster from its token and its backup, at the listed addresses or else at the old ones.
If that backup is a directory, it must be mounted. --backup-to chooses another one.`,
    example: "  etclite init\n  etclite init node1=10.0.0.1 node2=10.0.0.2 node3=10.0.0.3",
    flags: [
      ...hostFlags,
      bool("from-token", "Take the secret and the settings from the token on standard input"),
      text(
        "backup-to",
        "The target of a continuous backup: s3://BUCKET/PREFIX, or a directory that all members share",
      ),
      text("witness", "The URL of the witness, for two members"),
      text("witness-dir", 'The directory that "etclite ctl cert issue" has written on the witness\'s server'),
    ],
    run: action(() => import("./init.ts"), "init"),
  },
  {
    use: "join [PEER=HOST[:PORT]]...",
    short: "Makes this host match the token on standard input",
    long: `A new --name adds a member, and that of a dead host replaces it. A host that the token does not list at its address only
joins a running cluster, and never bootstraps one.

On a configured host, it applies the token's secret and shared settings, and keeps the data and the host's own settings.
There, --address moves the member, and needs no token. The member finds its peers through any one that it reaches. If all of
them have moved too, list their new addresses, or pass the token of a host that has already moved.`,
    example:
      "  etclite join --start\n  etclite join --name node4 --start\n  etclite join --address 10.0.0.33 --start\n" +
      "  etclite join --address 10.1.0.1 node2=10.1.0.2 node3=10.1.0.3 --start",
    checkArgs: (args) =>
      args.some((arg) => !/^[\w.-]+=/.test(arg))
        ? "expected the join token on standard input, because all users can see a command's arguments"
        : undefined,
    flags: [
      ...hostFlags,
      text(
        "address",
        "HOST[:PORT] at which peers and clients reach this host (default: the listed one if it is local, or else the one that routes to the members)",
      ),
      bool("force", "Apply the token's settings although a later token has replaced them on this host"),
    ],
    run: action(() => import("./join.ts"), "join"),
  },
  {
    use: "leave [NAME]",
    short: "Removes this host, or the dead host NAME, from its cluster",
    long: `Removes this host's member from the cluster, and then deletes the host's configuration, secret and context. The data
directory stays. With NAME, it only removes that member, which must be down.

The member is removed only if it runs on this host, or is stopped and this host has its address. So on a copy of
another host's disk, the command deletes only the copy's files.

It refuses if the remaining members would have no quorum. A host that was stolen needs "etclite rotate --evict" instead.`,
    checkArgs: (args) => (args.length > 1 ? `accepts at most 1 arg(s), received ${args.length}` : undefined),
    flags: [configFile],
    run: action(() => import("./leave.ts"), "leave"),
  },
  {
    use: "rotate",
    short: "Replaces the cluster secret, or evicts a stolen host",
    long: `Gives this host a new secret, and prints the token for "etclite join" on the others. The old secret works until
--finish, so hosts and clients can change in any order. "etclite ctl status" names those that have not.

With --evict, each host drops the old secret at once, and every client needs new files. Once a majority has the token,
the members retire all earlier secrets and remove the evicted ones.`,
    example: "  etclite rotate\n  etclite rotate --finish\n  etclite rotate --evict node3",
    checkArgs: (args) => (args.length > 0 ? `accepts 0 arg(s), received ${args.length}` : undefined),
    flags: [
      configFile,
      repeatable("evict", "The names of the stolen members, separated by commas"),
      bool("finish", "Retire the old secret. Run this once, on any host"),
      bool("force", "Continue although a host or a client is cut off, or an eviction needs another step"),
    ],
    run: action(() => import("./rotate.ts"), "rotate"),
  },
];

const secretCommands: readonly Command[] = [
  {
    use: "join-token",
    short: 'Prints the token for "etclite join", with the current secret, settings and members',
    flags: [configFile],
    run: action(() => import("./join.ts"), "joinToken"),
  },
  {
    use: "secret",
    short: "Prints a new secret for --cluster-secret-file",
    run: action(() => import("./rotate.ts"), "secret"),
  },
];

export const withSecretCommands = (utl: Command): Command => ({
  ...utl,
  commands: [...utl.commands!, ...secretCommands].sort((a, b) => (a.use < b.use ? -1 : 1)),
});

/** `args` begins with the command's name. Resolves with the exit status. */
export const runInit = (args: readonly string[], output: CommandOutput): Promise<number> =>
  runCommand({ use: "etclite", short: "", commands: initCommands }, args, output, {
    helpFooter: "",
    isBrief: true,
    isNative: true,
  });

/** `export`: writes the keys of one revision as JSON. The closing bracket is written only after a success. */
import { roleList, userList } from "../../../client/methods/auth.ts";
import { messageOf } from "../../../lib/caught.ts";
import { printableJson } from "../../../lib/printable.ts";
import { progressBar } from "../../../lib/progress-bar.ts";
import { avoidingFrozenMembers, ClusterConnection } from "../../../provision/cluster/connection.ts";
import { prefixRange, readRange } from "../../../provision/cluster/read-range.ts";
import { remoteAccounts } from "../../../provision/cluster/remote-accounts.ts";
import { fileLine } from "../../../provision/file/key-list.ts";
import { writtenPermission } from "../../../provision/file/permissions.ts";
import { rootName } from "../../../state/auth/caller.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, Exit, ExitCode, orExit } from "../exit.ts";
import type { CtlIo } from "../io.ts";
import { bytesOf } from "../words.ts";

export async function exportKeys(call: CtlCall): Promise<undefined> {
  const { args, flags, io } = call;
  if (args.length > 1) badArguments("export takes at most one prefix");
  if (flags.int("rev") < 0n) badArguments("--rev must not be negative");

  const client = await call.connect(avoidingFrozenMembers(await call.clientOptions()));
  try {
    call.checkFormatIsSimpleOrJson();
    const connection = new ClusterConnection(client, flags.durationMs("command-timeout"));
    const accounts = flags.bool("auth") ? await orExit(accountSections(connection)) : undefined;

    const omittedCount = await writeKeys(call, connection, accounts === undefined ? "[\n" : '{"keys":[\n');
    write(io, accounts === undefined ? "\n]\n" : `\n],\n${accounts}}\n`);

    if (omittedCount > 0) {
      io.err(
        `Omitted ${omittedCount} ${omittedCount === 1 ? "key" : "keys"} with a lease. --leased includes them.\n`,
      );
    }
  } finally {
    client.close();
  }
}

function write(io: CtlIo, json: string): void {
  io.out(Buffer.from(io.screen ? printableJson(json) : json));
}

/** Writes `opening` and a line for each key. Returns the number of leased keys that it has omitted. */
async function writeKeys(
  { args, flags, io }: CtlCall,
  connection: ClusterConnection,
  opening: string,
): Promise<number> {
  const includesLeased = flags.bool("leased");
  const bar = progressBar({ ...io, isTerminal: io.isTerminal && !io.screen }, "Exporting");
  let readCount = 0;
  let writtenCount = 0;

  try {
    const keys = prefixRange(bytesOf(args[0] ?? ""));
    for await (const { kvs, total } of readRange(connection, keys, flags.int("rev"))) {
      const included = includesLeased ? kvs : kvs.filter(({ lease }) => lease === 0n);
      const lines = included.map(({ key, value, lease }) => fileLine(key, value, lease));
      if (lines.length > 0) write(io, (writtenCount === 0 ? opening : ",\n") + lines.join(",\n"));

      readCount += kvs.length;
      writtenCount += lines.length;
      bar.at(readCount, total);
    }
  } catch (error) {
    const consequence = writtenCount === 0 ? "" : "; the output is incomplete, and cannot be imported";
    throw new Exit(ExitCode.error, messageOf(error) + consequence, { cause: error });
  } finally {
    bar.end();
  }

  if (writtenCount === 0) write(io, opening);
  return readCount - writtenCount;
}

/** Returns the sections `roles` and `users`, sorted, with a line for each name. */
async function accountSections(connection: ClusterConnection): Promise<string> {
  const store = remoteAccounts(connection);

  const roles = await section((await connection.call(roleList, {})).roles, async (name) => {
    if (name === rootName) return [];

    const permissions = await store.permissionsOf(name);
    const sorted = permissions && [...permissions].sort(([a], [b]) => (a < b ? -1 : 1));
    return sorted?.map(([, permission]) => writtenPermission(permission));
  });
  const users = await section((await connection.call(userList, {})).users, async (name) => {
    const granted = await store.rolesOf(name);
    return granted && { roles: granted.toSorted() };
  });
  return `"roles":${roles},\n"users":${users}`;
}

/** `read` resolves to undefined for a name that has been deleted since it was listed. */
async function section(names: readonly string[], read: (name: string) => Promise<unknown>): Promise<string> {
  const lines: string[] = [];
  for (const name of names.toSorted()) {
    const value = await read(name);
    if (value !== undefined) lines.push(`${JSON.stringify(name)}:${JSON.stringify(value)}`);
  }
  return `{\n${lines.join(",\n")}\n}`;
}

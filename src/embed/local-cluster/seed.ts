/** Reads the seed of a local cluster, and joins its roles and users with those of the option `users`. */
import { ConfigError } from "../../config/config.ts";
import { fromText } from "../../lib/binary-text.ts";
import { messageOf } from "../../lib/caught.ts";
import { printableMessage } from "../../lib/printable.ts";
import type { Accounts } from "../../provision/file/content.ts";
import { checkAbsent } from "../../provision/file/merge.ts";
import { FileError } from "../../provision/file/node.ts";
import { byRange, prefixPermission } from "../../provision/file/permissions.ts";
import { readFiles, readObject } from "../../provision/file/read-files.ts";
import { rootName } from "../../state/auth/caller.ts";
import type { ClusterUser, Grant } from "./options.ts";
import { type SeedBatch, seedBatches } from "./seed-batches.ts";

export interface Seed extends Accounts {
  /** The keys, in order. `writeSeed` empties this list. */
  readonly batches: SeedBatch[];
}

const allKeys: readonly Grant[] = [{ access: "readwrite", prefix: "" }];

/**
 * Reads a seed, which is the path of a file, a list of paths, or the parsed content of a file.
 * @throws ConfigError that starts with `FILE:LINE:COLUMN` if a file is malformed.
 */
export async function readSeed(seed: unknown): Promise<Seed> {
  const paths = [seed].flat();
  const isPaths = paths.length > 0 && paths.every((path) => typeof path === "string");
  try {
    const { keys, roles, users, absent, warnings } = isPaths
      ? await readFiles(paths, process.env)
      : readObject("seed", seed, process.env);
    for (const warning of warnings) process.emitWarning(`etclite: ${printableMessage(warning)}`);
    return { batches: seedBatches(keys), roles, users, absent };
  } catch (error) {
    throw new ConfigError(printableMessage(messageOf(error)));
  }
}

/**
 * Adds `given` to the accounts of a seed. Each gets its password, and a role with its name and grants. A user
 * without grants may read and write every key, unless it is in the seed.
 * @param currentRoles Returns the roles that a user has in the cluster, which it keeps.
 * @throws FileError if the seed has a role with the same name, or says that the user or its role is absent.
 */
export function withUsers(
  seed: Accounts | undefined,
  given: readonly ClusterUser[],
  currentRoles: (user: string) => readonly string[],
): Accounts {
  const roles = new Map(seed?.roles);
  const users = new Map(seed?.users);
  const absent = seed?.absent;
  for (const { name, password, grants } of given) {
    const seeded = users.get(name);
    const location = seeded ?? { source: { name: "users" }, at: 0 };
    const hasOwnRole = name === rootName || grants !== undefined || seeded === undefined;
    const otherRoles = seeded?.roles ?? currentRoles(name).filter((role) => !absent?.roles.has(role));
    users.set(name, { ...location, password, roles: hasOwnRole ? [...otherRoles, name] : otherRoles });
    if (name === rootName || !hasOwnRole) continue;

    const taken = roles.get(name);
    if (taken) throw new FileError(taken, `the role ${name} is also that of the user ${name}: rename it`);

    const permissions = (grants ?? allKeys).map(({ access, prefix }) =>
      prefixPermission(access, fromText(prefix)),
    );
    roles.set(name, { source: location.source, at: location.at, permissions: byRange(permissions) });
  }

  const accounts = { roles, users, absent };
  checkAbsent(accounts);
  return accounts;
}

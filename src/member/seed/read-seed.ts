/** Reads the files of `--seed-file`, and checks that a new store can take them. */
import { stat } from "node:fs/promises";
import { countTxnOps } from "../../codec/txn-ops.ts";
import { type Config, ConfigError } from "../../config/config.ts";
import type { Environment } from "../../config/environment.ts";
import { formatMebibytes } from "../../config/memory-budget.ts";
import { messageOf } from "../../lib/caught.ts";
import { printableMessage } from "../../lib/printable.ts";
import { UnusableFileError } from "../../lib/unusable-file-error.ts";
import { type AccountStore, planAccounts } from "../../provision/cluster/plan-accounts.ts";
import type { Accounts } from "../../provision/file/content.ts";
import type { FileKey } from "../../provision/file/key-list.ts";
import { readFiles } from "../../provision/file/read-files.ts";
import { txnOpsMax } from "../../server/txn-limit.ts";
import { AuthState } from "../../state/auth/auth-state.ts";
import { rootName } from "../../state/auth/caller.ts";
import { memoryBudgetOf } from "../settings.ts";
import { localAccounts } from "./local-accounts.ts";
import { encodeSeedTxn, listLengthsFor } from "./seed-txn.ts";

export interface Seed extends Accounts {
  /** The TxnRequest that writes all keys. */
  readonly txn: Uint8Array;
  readonly keyCount: number;
  readonly warnings: readonly string[];
}

/** What an entry adds to its request: the request ID, and root as the caller. */
const entryHeaderBytes = 48;
/** Escapes, indentation and comments make a file larger than its keys, but hardly by this factor. */
const fileBytesPerRequestByte = 16;
const bcryptHashLength = 60;

/** @throws ConfigError that names the file, and the line and column of a mistake in it, or the limit. */
export async function readSeed(config: Config, variables: Environment): Promise<Seed> {
  try {
    // A server has no standard input.
    const paths = config.seedFile.map((path) => (path === "-" ? "./-" : path));
    await checkFileSizes(paths, config);

    const { keys, warnings, ...accounts } = await readFiles(paths, variables);
    const txn = txnOf(keys, config);
    await checkAccounts(accounts, config);

    const allWarnings = [...warnings.map(printableMessage), ...leaseWarnings(keys)];
    return { ...accounts, txn, keyCount: keys.length, warnings: allWarnings };
  } catch (error) {
    // The parser's limits on size and memory are errors of this class.
    const hint = error instanceof UnusableFileError ? ". Large data needs `etclite ctl import`" : "";
    throw new ConfigError(`--seed-file: ${printableMessage(messageOf(error))}${hint}`, {
      settings: ["seedFile"],
    });
  }
}

/** Returns the accounts without the passwords of the users that exist, which a seed never changes. */
export function withoutExistingPasswords(accounts: Accounts, exists: (user: string) => boolean): Accounts {
  const kept = new Map(accounts.users);
  for (const [name, user] of accounts.users) {
    if (exists(name)) kept.set(name, { ...user, password: undefined });
  }
  return { ...accounts, users: kept };
}

function leaseWarnings(keys: readonly FileKey[]): string[] {
  const count = keys.filter(({ lease }) => lease !== undefined).length;
  return count === 0 ? [] : [`a seed has no leases, so its leased keys (${count}) will not expire`];
}

const tooLarge = (problem: string): Error =>
  new Error(`${problem}: seed less, and write the rest with \`etclite ctl import\``);

/** Rejects a file that is far too large before it is read. Reading reports any other error. */
async function checkFileSizes(paths: readonly string[], { maxRequestBytes }: Config): Promise<void> {
  for (const path of paths) {
    const { size } = await stat(path).catch(() => ({ size: 0 }));
    if (size <= fileBytesPerRequestByte * maxRequestBytes) continue;

    throw tooLarge(`${path} has ${size} bytes, and --max-request-bytes limits a seed to ${maxRequestBytes}`);
  }
}

function txnOf(keys: readonly FileKey[], config: Config): Uint8Array {
  const { maxTxnOps } = config;
  if (keys.length === 0) throw new Error("expected at least one key, which marks the store as seeded");

  const heldResponseBytesMax = memoryBudgetOf(config)().heldResponseBytes;
  const opsMax = txnOpsMax({ maxTxnOps, heldResponseBytesMax });
  const tooMany = (limit: string) => tooLarge(`${keys.length} keys do not fit into one transaction ${limit}`);
  const listLengths = listLengthsFor(keys.length, maxTxnOps);
  if (listLengths === undefined) throw tooMany(`with --max-txn-ops ${maxTxnOps}`);

  // The keys alone may exceed the limit, and are then not worth encoding.
  const txn = keys.length > opsMax ? undefined : encodeSeedTxn(keys, listLengths);
  if (txn === undefined || countTxnOps(txn) > opsMax) throw tooMany(`of at most ${opsMax} operations`);

  checkRequestSize("the keys take", txn, config);
  return txn;
}

function checkRequestSize(subject: string, request: Uint8Array, { maxRequestBytes }: Config): void {
  const bytes = request.length + entryHeaderBytes;
  if (bytes <= maxRequestBytes) return;

  throw tooLarge(`${subject} ${bytes} bytes in one request, and --max-request-bytes is ${maxRequestBytes}`);
}

/** Plans the accounts for a new store, and measures the requests instead of proposing them. */
async function checkAccounts(accounts: Accounts, config: Config): Promise<void> {
  const state = new AuthState();
  const hasher = { hash: async () => "*".repeat(bcryptHashLength) };
  let stateBytes = 0;
  const measuring = localAccounts({ state, hasher }, async ({ kind, request, bytes }) => {
    checkRequestSize("a role or a user takes", bytes, config);
    stateBytes += kind.addedMemory?.(request, state) ?? 0;
  });

  const exists = (user: string) => user === rootName && config.enableAuthorization;
  const store: AccountStore = {
    ...measuring,
    rolesOf: async (user) => (exists(user) ? [rootName] : undefined),
  };
  const changes = await planAccounts(store, withoutExistingPasswords(accounts, exists), "");
  for (const change of changes) await change.apply();

  const stateBytesMax = memoryBudgetOf(config)().stateBytes;
  if (stateBytes <= stateBytesMax) return;

  const limit = `the memory limit admits ${formatMebibytes(stateBytesMax)}`;
  throw new Error(`the roles and users take ${formatMebibytes(stateBytes)}, and ${limit}`);
}

/**
 * Writes the seed and the users of a local cluster. The requests are proposed as root without a token,
 * because a persistent cluster may already have authentication enabled with other passwords.
 */

import { ConfigError } from "../../config/config.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import { displayKey } from "../../lib/binary-text.ts";
import { localAccounts } from "../../member/seed/local-accounts.ts";
import { planAccounts } from "../../provision/cluster/plan-accounts.ts";
import type { Accounts } from "../../provision/file/content.ts";
import { FileError } from "../../provision/file/node.ts";
import type { EtcdServer } from "../../server/etcd-server.ts";
import { authEnable } from "../../state/requests/auth/enable.ts";
import { put } from "../../state/requests/kv/put.ts";
import { proposalOf } from "../../state/requests/message-kind.ts";
import type { ProposedRequest } from "../../state/requests/request-kind.ts";
import type { ClusterUser } from "./options.ts";
import { withUsers } from "./seed.ts";
import type { SeedBatch } from "./seed-batches.ts";

function propose<Request, Result>(
  server: EtcdServer,
  request: ProposedRequest<Request, Result>,
): Promise<void> {
  return new Promise((resolve, reject) => {
    server.propose({ ...request, caller: server.auth.asRoot }, (error) =>
      error ? reject(error) : resolve(),
    );
  });
}

/** Resolves when `server` has applied every committed entry. */
export const catchUp = (server: EtcdServer): Promise<void> =>
  new Promise((resolve, reject) => server.linearizable(resolve, reject));

/**
 * Writes the keys in order, one revision each. Removes each batch from the list, so that its memory is free
 * for the store.
 * @throws ConfigError that names the file and the key that the server rejected.
 */
export async function writeSeed(server: EtcdServer, batches: SeedBatch[]): Promise<void> {
  warnOfLeases(batches);

  const writtenByFile = new Map<string, number>();
  for (let batch = batches.shift(); batch !== undefined; batch = batches.shift()) {
    const writtenCount = writtenByFile.get(batch.file) ?? 0;
    await writeBatch(server, batch, writtenCount);
    writtenByFile.set(batch.file, writtenCount + batch.ends.length);
  }
}

function warnOfLeases(batches: readonly SeedBatch[]): void {
  for (const [file, ofFile] of Map.groupBy(batches, ({ file }) => file)) {
    const count = ofFile.reduce((sum, { leasedCount }) => sum + leasedCount, 0);
    if (count === 0) continue;

    // By default, the commands log only errors, and the library logs nothing.
    process.emitWarning(
      `etclite: ${file}: a seed has no leases, so its leased keys (${count}) will not expire`,
    );
  }
}

function writeBatch(server: EtcdServer, batch: SeedBatch, writtenCount: number): Promise<void> {
  const { file, ends } = batch;
  return new Promise((resolve, reject) => {
    let pendingCount = ends.length;
    for (let index = 0; index < ends.length; index++) {
      const bytes = batch.bytes.subarray(ends[index - 1] ?? 0, ends[index]);
      const request = put.decode(bytes);
      server.propose({ kind: put, request, bytes, caller: server.auth.asRoot }, (error) => {
        if (error) {
          const entry = `entry ${writtenCount + index + 1} (${displayKey(toBinaryKey(request.key))})`;
          reject(new ConfigError(`${file}: cannot write ${entry}: ${error.message}`));
        }

        pendingCount--;
        if (pendingCount === 0) resolve();
      });
    }
  });
}

/**
 * Validates the roles and users of the seed together with `users`, which include root unless they are empty.
 * Returns a function that writes them, and enables authentication if there are users.
 * @throws ConfigError
 */
export async function prepareAccounts(
  server: EtcdServer,
  seed: Accounts | undefined,
  users: readonly ClusterUser[],
): Promise<() => Promise<void>> {
  const { auth } = server;
  try {
    const accounts = withUsers(seed, users, (name) => auth.state.user(name)?.roles ?? []);
    const store = localAccounts(auth, (request) => propose(server, request));
    const changes = await planAccounts(store, accounts, "");
    return async () => {
      for (const change of changes) await change.apply();
      if (users.length > 0 && !auth.enabled) await propose(server, proposalOf(authEnable, {}));
    };
  } catch (error) {
    throw error instanceof FileError ? new ConfigError(error.message) : error;
  }
}

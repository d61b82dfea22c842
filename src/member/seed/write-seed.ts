/** Writes a seed on the leader, or waits until the leader has written its own. See DESIGN.md. */
import { EtcdError, hasReason } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { ConfigError } from "../../config/config.ts";
import { messageOf } from "../../lib/caught.ts";
import type { Logger } from "../../lib/logger.ts";
import { sleep } from "../../lib/sleep.ts";
import { planAccounts } from "../../provision/cluster/plan-accounts.ts";
import { FileError } from "../../provision/file/node.ts";
import type { EtcdServer } from "../../server/etcd-server.ts";
import { rootName } from "../../state/auth/caller.ts";
import { txn } from "../../state/requests/kv/txn.ts";
import type { ProposedRequest } from "../../state/requests/request-kind.ts";
import { localAccounts } from "./local-accounts.ts";
import { type Seed, withoutExistingPasswords } from "./read-seed.ts";

const retryMs = 500;

/**
 * Resolves when this member has applied the first write of a key, which is normally that of a seed.
 * @throws ConfigError if the store cannot take the accounts. Otherwise the signal's reason.
 */
export async function writeSeed(
  server: EtcdServer,
  seed: Seed,
  logger: Logger,
  signal: AbortSignal,
): Promise<void> {
  while (!server.hasHadKeys) {
    if (!server.isLeader) {
      await sleep(server.clock, server.settings.tickMs, signal);
      continue;
    }

    try {
      await writeAsLeader(server, seed, logger);
    } catch (error) {
      signal.throwIfAborted();
      if (error instanceof FileError || hasReason(error, "invalidAuthMgmt"))
        throw new ConfigError(`--seed-file: ${messageOf(error)}`, { settings: ["seedFile"] });
      if (!(error instanceof EtcdError)) throw error;

      logger.warn("failed to write the seed; retrying", {
        error: error.message,
        remedy: "if that lasts, start without --seed-file, remove the cause, and use `etclite ctl import`",
      });
      await sleep(server.clock, retryMs, signal);
    }
  }
}

/** Plans from the current state, and so continues where an earlier attempt or leader has stopped. */
async function writeAsLeader(server: EtcdServer, seed: Seed, logger: Logger): Promise<void> {
  const { auth } = server;
  const { term } = server.log;
  await new Promise<void>((resolve, reject) => server.linearizable(resolve, reject));
  if (server.hasHadKeys) return;

  const propose = async <Request, Result>(request: ProposedRequest<Request, Result>): Promise<Result> => {
    // Another leader may have completed the seed meanwhile, and clients may have changed its result.
    if (server.log.term !== term || server.hasHadKeys) throw errors.leaderChanged();
    return server.proposeAsLeader({ ...request, caller: auth.asRoot });
  };

  const exists = (user: string) => auth.state.user(user) !== undefined;
  const keptPasswords = [...seed.users].filter(([name, { password }]) => password && exists(name));
  const changes = await planAccounts(
    localAccounts(auth, propose),
    withoutExistingPasswords(seed, exists),
    "",
  );
  for (const change of changes) await change.apply();

  const { succeeded } = await propose({ kind: txn, request: txn.decode(seed.txn), bytes: seed.txn });
  if (!succeeded) return logger.warn("skipped the keys of the seed, because a client has written first");

  logger.info("wrote the seed", { keys: seed.keyCount, roles: seed.roles.size, users: seed.users.size });
  if (keptPasswords.length > 0)
    logger.warn("the seed kept the passwords of existing users", {
      users: keptPasswords.map(([name]) => name),
    });

  const otherUsers = auth.state.userNames().filter((name) => name !== rootName && !seed.users.has(name));
  if (otherUsers.length > 0)
    logger.warn("the store has users that the seed lacks, as from an interrupted start", {
      users: otherUsers,
    });

  for (const warning of seed.warnings) logger.warn(warning);
  if (seed.users.size > 0 && !auth.enabled)
    logger.warn("the seed has users, but authentication is disabled", {
      remedy: "set --enable-authorization",
    });
}

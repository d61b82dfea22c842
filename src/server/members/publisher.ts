/** Publishes this member's name and client URLs through the log, retrying until it succeeds. */

import { electionTimeoutMs, requestTimeoutMs } from "../../replication/log.ts";
import { formatId } from "../../state/membership/member.ts";
import { clusterMemberAttrSet } from "../../state/requests/cluster/member-attr-set.ts";
import { proposalOf } from "../../state/requests/message-kind.ts";
import type { ProposalDone, ProposedRequest } from "../../state/requests/request-kind.ts";
import type { EtcdServerOptions } from "../server-options.ts";

export interface Publisher {
  readonly isStopped: boolean;
  propose(request: ProposedRequest, done: ProposalDone<unknown>): void;
}

/**
 * Resolves when the attributes are applied; never resolves if the server stops first. `through` names the
 * log.
 */
export function publish(
  { settings, state: { cluster }, clock, logger }: EtcdServerOptions,
  server: Publisher,
  through: string,
): Promise<void> {
  const { name, advertiseClientUrls } = settings;
  const request = proposalOf(clusterMemberAttrSet, {
    memberID: cluster.localId,
    memberAttributes: { name, clientUrls: [...advertiseClientUrls] },
  });
  const ids = { "local-member-id": formatId(cluster.localId), "cluster-id": formatId(cluster.id) };
  return new Promise((resolve) => {
    let isDone = false;
    let retryDelayMs = electionTimeoutMs(settings);
    const attempt = () => {
      if (server.isStopped || isDone) return;
      // Peer connections are unstable just after startup and may drop a proposal. Proposing twice is
      // harmless.
      const retry = clock.after(retryDelayMs, attempt);
      retryDelayMs = Math.min(2 * retryDelayMs, requestTimeoutMs(settings));
      server.propose(request, (error) => {
        if (isDone) return;
        if (!error) {
          isDone = true;
          retry.cancel();
          logger.info(`published local member to cluster through ${through}`, ids);
          resolve();
          return;
        }
        logger.warn(`failed to publish local member to cluster through ${through}`, {
          ...ids,
          error: error.message,
        });
      });
    };
    attempt();
  });
}

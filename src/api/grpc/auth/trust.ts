/**
 * The methods of the Admin service that read and change the trust state of a cluster with a cluster secret.
 */

import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { type LocalTrust, possibleEtcdUrl } from "../../../server/auth/authentication.ts";
import { countFacts, type TrustFacts, type TrustState } from "../../../state/auth/trust-state.ts";
import { certificateAdd, certificateMessage, mergeProposal } from "../../../state/requests/auth/trust.ts";
import { proposalOf } from "../../../state/requests/message-kind.ts";
import type { GrpcCall } from "../../../transport/grpc.ts";
import { proposedFor } from "../caller.ts";
import { linearized, unaryMessages } from "../handler.ts";
import { unaryList } from "../lists.ts";
import type { RpcMethod } from "../method.ts";
import type { ServerView } from "../server-view.ts";

const rejection = (text: string) => new EtcdError(GrpcCode.failedPrecondition, `etclite: ${text}`);

/** @throws EtcdError unless the trust state may be changed through this member. */
function requireTrust({ auth, cluster }: ServerView): LocalTrust {
  const { trust } = auth;
  if (trust === undefined)
    throw rejection("this member has no cluster-secret-file: with your own CA, use --client-crl-file");

  const plainUrl = possibleEtcdUrl(cluster, trust);
  if (plainUrl !== undefined)
    throw rejection(
      `the member at ${plainUrl} may be etcd, which would exit: first move all peer URLs to https`,
    );
  return trust;
}

/**
 * Adds the facts that `factsIn` derives from the latest state, and resolves when this host's record has them
 * too.
 * @throws EtcdError, also those of `factsIn`.
 */
async function merge(
  server: ServerView,
  call: GrpcCall,
  factsIn: (state: TrustState, secretId: string) => TrustFacts,
): Promise<void> {
  const trust = requireTrust(server);
  await trust.refresh();
  await linearized(server);

  const secretId = trust.secretIds[0]!;
  const state = server.auth.state.trust;
  const facts = factsIn(state, secretId);
  await proposedFor(server, call, mergeProposal(facts, secretId));

  const isIgnored = state.isRetired(secretId) && countFacts(state.newsIn(facts)) > 0;
  if (isIgnored)
    throw rejection(`this member's secret ${secretId} has just been retired: use another member`);
  await trust.record();
}

const trustStatusMethod: RpcMethod = {
  path: "/etclitepb.Admin/TrustStatus",
  access: "root",
  learnerServes: "all",
  handler: (server) =>
    unaryList(server, "TrustStatusRequest", "TrustStatusResponse", async ({ serializable }) => {
      if (!serializable) await linearized(server);
      const { trust } = server.auth.state;
      return { retired: trust.retired(), certificates: trust.certificates().map(certificateMessage) };
    }),
};

const addCertificateMethod: RpcMethod = {
  path: "/etclitepb.Admin/AddCertificate",
  access: "root",
  learnerServes: "none",
  needsLatestTrust: true,
  handler: (server) =>
    unaryMessages("AddCertificateRequest", "AddCertificateResponse", async ({ certificate }, call) => {
      const trust = requireTrust(server);
      await proposedFor(server, call, proposalOf(certificateAdd, certificate ?? {}));
      await trust.record();
      return {};
    }),
};

const revokeCertificateMethod: RpcMethod = {
  path: "/etclitepb.Admin/RevokeCertificate",
  access: "root",
  learnerServes: "none",
  needsLatestTrust: true,
  handler: (server) =>
    unaryMessages("RevokeCertificateRequest", "RevokeCertificateResponse", async ({ serial }, call) => {
      await merge(server, call, (state) => state.revocationOf(serial));
      return {};
    }),
};

const retireSecretsMethod: RpcMethod = {
  path: "/etclitepb.Admin/RetireSecrets",
  access: "root",
  learnerServes: "none",
  needsLatestTrust: true,
  handler: (server) =>
    unaryMessages("RetireSecretsRequest", "RetireSecretsResponse", async ({ ids }, call) => {
      await merge(server, call, (state, secretId) => state.retirementOf(ids, secretId));
      return {};
    }),
};

export const trustMethods: readonly RpcMethod[] = [
  trustStatusMethod,
  addCertificateMethod,
  revokeCertificateMethod,
  retireSecretsMethod,
];

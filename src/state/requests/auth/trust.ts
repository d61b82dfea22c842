/**
 * The requests that change the trust state. etcd exits on them, so they are proposed only where no member can
 * be etcd.
 */

import type { MessageOf } from "../../../codec/messages.ts";
import type { CertificateStatus, KnownCertificate, TrustFacts } from "../../auth/trust-state.ts";
import { rootOnly } from "../authorize.ts";
import { proposalOf } from "../message-kind.ts";
import { authChange } from "./auth-kinds.ts";

export const certificateAdd = authChange({
  field: 10_002,
  name: "certificateAdd",
  schema: "IssuedCertificate",
  authorize: rootOnly,
  change: ({ trust }, { serial, user, secretId, expiresMs }) =>
    trust.add({ serial, user, secretId, expiresMs: Number(expiresMs) }),
  logMessage: "added a client certificate",
  fields: ({ serial, user }) => ({ serial, "user-name": user }),
});

/**
 * Carries every revocation and retirement. It increments the auth revision, so that apply rejects the writes
 * that a lagging member has admitted with the old state. It does so even if it adds nothing, because the
 * results of writes must not depend on the trust rows, which each member's restore has read by itself.
 */
const trustMerge = authChange({
  field: 10_005,
  name: "trustMerge",
  schema: "TrustChange",
  authorize: rootOnly,
  change(state, change) {
    const facts = factsOf(change);
    const rows = state.trust.accepts(facts, change.secretId) ? state.trust.merge(facts) : [];
    return state.commit(...rows);
  },
  logMessage: "merged changes of certificates and cluster secrets",
  fields: ({ retired, certificates }) => ({
    "retired-ids": retired.map(({ id }) => id),
    certificates: certificates.map(({ serial, status }) => `${serial} ${status}`),
  }),
});

/** `secretId` is the proposer's current secret. The entry adds nothing if that is retired by then. */
export const mergeProposal = ({ retired, certificates }: TrustFacts, secretId: string) =>
  proposalOf(trustMerge, {
    retired: [...retired],
    certificates: certificates.map(certificateMessage),
    secretId,
  });

export const certificateMessage = (certificate: KnownCertificate) => ({
  ...certificate,
  expiresMs: BigInt(certificate.expiresMs),
});

const factsOf = ({ retired, certificates }: MessageOf<"TrustChange">): TrustFacts => ({
  retired,
  certificates: certificates.map(({ serial, user, secretId, expiresMs, status }) => ({
    serial,
    user,
    secretId,
    expiresMs: Number(expiresMs),
    status: status as CertificateStatus,
  })),
});

/** The field numbers 10,003 and 10,004 are reserved, and must not be used for a new kind. */
export const trustKinds = [certificateAdd, trustMerge];

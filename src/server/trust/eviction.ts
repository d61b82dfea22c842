/** Completes `etclite rotate --evict` once the members with the new secret have a leader. See DESIGN.md. */
import { quorumOf } from "../../lib/quorum.ts";
import { linearize } from "../../replication/log.ts";
import type { TrustFacts } from "../../state/auth/trust-state.ts";
import { formatId, type Member } from "../../state/membership/member.ts";
import { evictionIdOf, type SecretFile } from "../../transport/tls/cluster-secret.ts";
import type { EtcdServer } from "../etcd-server.ts";
import type { MemberState } from "../members/member-states.ts";
import type { MemberTrust } from "./member-trust.ts";

/**
 * The time in which the connections of the old secret close, and the peers of a restored leader pass on their
 * records.
 */
const settleMs = 1_000;

type Report = Pick<MemberState, "member" | "secret" | "status">;

export class Eviction {
  readonly #server: EtcdServer;
  readonly #trust: MemberTrust;
  readonly #merge: (facts: TrustFacts) => Promise<void>;
  #loaded: { readonly file: SecretFile; readonly evictionId: string } | undefined;
  #dueMs = 0;

  constructor(server: EtcdServer, trust: MemberTrust, merge: (facts: TrustFacts) => Promise<void>) {
    this.#server = server;
    this.#trust = trust;
    this.#merge = merge;
  }

  /** Takes the next step, if one is due. @throws EtcdError if it fails; it can then be repeated. */
  async advance(): Promise<void> {
    const server = this.#server;
    const trust = this.#trust;
    const { file } = trust;
    if (file.evicted.length === 0) return;

    const nowMs = server.clock.monotonicMs();
    if (this.#loaded?.file !== file || !server.isLeader) this.#dueMs = nowMs + settleMs;
    if (this.#loaded?.file !== file) this.#loaded = { file, evictionId: evictionIdOf(file.secrets[0]!) };

    const { evictionId } = this.#loaded;
    if (nowMs < this.#dueMs || trust.isRetired(evictionId)) return;
    this.#dueMs = nowMs + settleMs;

    const [secretId = ""] = trust.secretIds;
    await linearize(server.log);
    const reports = await server.memberStates.all(true);

    // The responses can take seconds, in which a peer may have reported the eviction as complete.
    if (trust.isRetired(evictionId) || trust.file !== file) return;

    // A member that is checking its database cannot show its secret yet. It is judged once it can.
    const { checkingPeers = [] } = server.log;
    const isChecking = ({ id }: Member) => checkingPeers.some((peer) => peer.id === id);

    const evicted = evictedAmong(reports, secretId, file.evicted);
    for (const member of evicted.filter((one) => !isChecking(one))) await this.#remove(member);

    const remaining = reports.filter(({ member }) => server.cluster.member(member.id) !== undefined);
    const intruders = intrudersAmong(remaining, secretId, file.kept);
    if (intruders === undefined) return;
    for (const member of intruders.filter((one) => !isChecking(one))) await this.#remove(member);

    if ([...evicted, ...intruders].some(isChecking)) return;

    await this.#merge({ retired: [{ id: evictionId, successor: secretId }], certificates: [] });
    server.logger.at("tls").info("completed the eviction", { evicted: file.evicted, "secret-id": secretId });
  }

  async #remove({ id, name, peerUrls }: Member): Promise<void> {
    const server = this.#server;
    const { reconfiguration } = server.log;
    // On a shared log, access to the database decides the membership.
    if (reconfiguration === undefined) return;

    await reconfiguration.remove(id);

    server.audit?.memberChanged(undefined, { action: "remove", ID: formatId(id), name, peerURLs: peerUrls });
    server.logger.at("tls").warn("removed a member in an eviction", {
      "member-id": formatId(id),
      name,
      "peer-urls": peerUrls,
    });
  }
}

function holdsSecret({ member, secret, status }: Report, secretId: string): boolean {
  // A member that has begun the next rotation holds it as its previous secret.
  const hasSecret = secret?.id === secretId || secret?.previousId === secretId;

  // The evicted host may have pointed its member's URL at an honest one.
  const isOwnResponse = status?.header?.memberId === member.id;
  return hasSecret && isOwnResponse;
}

/**
 * A member that has a name, but has never started, was listed by an operator: in a restore or a rebuild,
 * which may be later than the eviction. `member add` gives no name.
 */
const isNewlyListed = ({ name, clientUrls, isLearner }: Member): boolean =>
  name !== "" && clientUrls.length === 0 && !isLearner;

const isSuspect = (report: Report, secretId: string): boolean =>
  !holdsSecret(report, secretId) && !isNewlyListed(report.member);

/** Returns the members that have an evicted name, except for a replacement of the evicted host. */
export function evictedAmong(
  reports: readonly Report[],
  secretId: string,
  names: readonly string[],
): Member[] {
  const named = reports.filter(({ member }) => names.includes(member.name));
  return named.filter((report) => isSuspect(report, secretId)).map(({ member }) => member);
}

/**
 * Returns the members that the evicted host may have added: those that lack the secret `secretId`, unless
 * `keptNames` has their name and no member with the secret has that name. Returns undefined if too few voters
 * have responded to decide.
 */
export function intrudersAmong(
  reports: readonly Report[],
  secretId: string,
  keptNames: readonly string[],
): Member[] | undefined {
  const members = reports.map(({ member }) => member);
  const proven = reports.filter((report) => holdsSecret(report, secretId)).map(({ member }) => member);

  const countVoters = (some: readonly Member[]) => some.filter(({ isLearner }) => !isLearner).length;
  const hasQuorum = countVoters(proven) >= quorumOf(countVoters(members));
  if (!hasQuorum) return undefined;

  const isExpected = (name: string) => keptNames.includes(name) && proven.every((one) => one.name !== name);
  const suspects = reports.filter((report) => isSuspect(report, secretId)).map(({ member }) => member);
  return suspects.filter(({ name }) => !isExpected(name));
}

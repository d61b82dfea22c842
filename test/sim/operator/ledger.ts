/**
 * What the commands have acknowledged, and which hosts must know it. It never reads a record, so that it can
 * verify them.
 */
import type { ResponseHeader } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { Credential, Host } from "./host.ts";

type Holder = Host | "backup";

interface Entry {
  readonly credential: Credential;
  readonly isRetired: boolean;
  /** Those that were in the cluster when it had this entry's state. */
  readonly holders: Set<Holder>;
}

const describe = ({ kind, secretId, ...rest }: Credential): string =>
  `${kind} ${"serial" in rest ? `${rest.serial} ` : ""}of the secret ${secretId}`;

export class Ledger {
  readonly #entries = new Map<Credential, Entry>();
  /** The highest that a client has seen, by cluster ID. */
  readonly #terms = new Map<bigint, bigint>();
  revision = 0n;

  credentials({ isRetired }: Pick<Entry, "isRetired">): Credential[] {
    const entries = [...this.#entries.values()].filter((entry) => entry.isRetired === isRetired);
    return entries.map(({ credential }) => credential);
  }

  set(credential: Credential, isRetired: boolean, holders: readonly Holder[]): void {
    this.#entries.set(credential, { credential, isRetired, holders: new Set(holders) });
  }

  /** Records that all of `holders` have been in one cluster for long enough to know every entry. */
  share(holders: readonly Holder[]): void {
    for (const entry of this.#entries.values()) for (const holder of holders) entry.holders.add(holder);
  }

  /**
   * Drops the entries of which none of `remaining` knows. Returns the retired credentials among them, which
   * may work again.
   */
  keepOnly(remaining: readonly Holder[]): Credential[] {
    const lost = [...this.#entries.values()].filter(
      ({ holders }) => !remaining.some((one) => holders.has(one)),
    );
    for (const { credential } of lost) this.#entries.delete(credential);
    return lost.filter(({ isRetired }) => isRetired).map(({ credential }) => credential);
  }

  /** Holds at any time, also without a leader: a host that knows of a retirement enforces it. */
  checkHolder(host: Host): void {
    for (const { credential, isRetired, holders } of this.#entries.values()) {
      if (isRetired && holders.has(host)) this.#requireRejected(host, credential);
    }
  }

  /** Holds once all hosts are connected. */
  checkAll(host: Host): void {
    for (const { credential, isRetired } of this.#entries.values()) {
      if (isRetired) this.#requireRejected(host, credential);
      else if (!host.admits(credential))
        throw new Error(`${host.name} rejects a valid ${describe(credential)}`);
    }
  }

  #requireRejected(host: Host, credential: Credential): void {
    if (host.admits(credential)) throw new Error(`${host.name} accepts a retired ${describe(credential)}`);
  }

  /** `header` is that of a write which has started after all earlier ones had completed. */
  checkHeader({ clusterId, raftTerm, revision }: ResponseHeader): void {
    const term = this.#terms.get(clusterId) ?? 0n;
    if (raftTerm < term) throw new Error(`the term has fallen from ${term} to ${raftTerm}`);
    if (revision <= this.revision)
      throw new Error(`the revision has fallen from ${this.revision} to ${revision}`);

    this.#terms.set(clusterId, raftTerm);
    this.revision = revision;
  }

  /** A restore without `--bump-revision` starts both again, as in etcd. */
  forgetHeaders(): void {
    this.#terms.clear();
    this.revision = 0n;
  }
}

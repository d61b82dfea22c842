/** The client of `HealingSimulation`. It sends one request at a time, and checks each result. */

import type { Prng } from "../../src/lib/testing/prng.ts";
import type { Peer } from "../../src/transport/grpc.ts";
import { bytesOf, textOf } from "../framework/test-client.ts";
import type { LossCheck } from "./check/loss-check.ts";
import { authentication } from "./check/readable.ts";
import { isMarker, type ServedState, StateCheck, valueOfMarker } from "./check/state-check.ts";
import { Violation } from "./check/violation.ts";
import { ClusterClient } from "./scenarios/cluster-client.ts";
import type { SimCluster } from "./world/sim-cluster.ts";
import type { SimMember } from "./world/sim-member.ts";

export interface ClientOptions {
  readonly cluster: SimCluster;
  readonly check: LossCheck;
  readonly random: Prng;
  readonly log: (text: string) => void;
  /** Called after a read has passed the checks. */
  readonly onServed: () => void;
  readonly onViolation: (violation: Violation) => void;
}

/** A token would need bcrypt, which runs in real time. */
const asRoot: Peer = { address: "sim:1", secure: true, certificateCommonName: "root" };
/** No lease expires within a simulation. */
const leaseTtlSeconds = 100_000n;
/** The keys that are overwritten and deleted. */
export const itemKeys = ["v1", "v2", "v3", "v4", "v5", "v6"];
const present = "present";

export class HealingClient {
  /** Set once the faults have ended. */
  isCalm = false;
  readonly #options: ClientOptions;
  readonly #client: ClusterClient;
  readonly #state = new StateCheck();
  /** The forks of `LossCheck` that `#state` knows of. */
  #forks = 0;
  /** The epoch in which the entire state was last read. */
  #checkedEpoch = 0;
  /** Makes the values, leases and users unique. */
  #lastNumber = 0;
  readonly #leases: bigint[] = [];
  readonly #users: string[] = [];
  #onAuthEnabled: (() => void) | undefined;

  constructor(options: ClientOptions) {
    this.#options = options;
    this.#client = new ClusterClient(options.cluster, asRoot);
  }

  /** Never ends. It pauses at times, because an idle member recovers differently. */
  async run(): Promise<void> {
    const { random, cluster, log, onViolation } = this.#options;
    for (;;) {
      const pauseMs = random.chance(0.01) ? random.below(20_000) : random.below(300);
      await new Promise<void>((resolve) => cluster.events.after(this.isCalm ? 500 : pauseMs, resolve));

      const call = this.#callAny(random.pick(cluster.members));
      await call.catch((error: Error) => {
        if (error instanceof Violation) onViolation(error);
        else if (error.message !== "refused") log(`a call has failed: ${error.message}`);
      });
    }
  }

  /** Makes the client enable authentication with its next requests, and then call `onEnabled`. */
  enableAuth(onEnabled: () => void): void {
    this.#onAuthEnabled = onEnabled;
  }

  /** Picks one of the first markers that were acknowledged, so that faults and writes often meet in a row. */
  pickOldMarker(): string | undefined {
    const { check, random } = this.#options;
    return [...check.required].filter(isMarker)[random.below(3)];
  }

  #callAny(member: SimMember): Promise<unknown> {
    const { random } = this.#options;
    if (this.#onAuthEnabled !== undefined) return this.#enableAuth(member);
    if (random.chance(this.isCalm ? 0.7 : 0.3)) return this.#read(member);
    if (random.chance(0.6)) return this.#mark(member);

    const changes = [
      this.#overwrite,
      this.#overwrite,
      this.#overwrite,
      this.#delete,
      this.#delete,
      this.#touch,
      this.#touch,
      this.#changeLeases,
      this.#changeLeases,
      this.#changeUsers,
    ];
    return random.pick(changes).call(this, member);
  }

  /** Resolves with undefined if writes may have been lost during the call. Its result then proves nothing. */
  async #inOneEpoch<T>(member: SimMember, call: () => Promise<T>): Promise<T | undefined> {
    const { check } = this.#options;
    const { epoch, forks } = check;
    if (forks !== this.#forks || check.mayHaveSplitBrain) this.#state.onFork();
    this.#forks = forks;

    const result = await call();
    if (epoch !== check.epoch) return undefined;

    check.observedIndex = member.server?.store.position.appliedIndex ?? check.observedIndex;
    return result;
  }

  /** Like `#inOneEpoch`, for a request that is an entry. */
  async #write<T>(member: SimMember, call: () => Promise<T>): Promise<T | undefined> {
    const { check } = this.#options;
    const response = await this.#inOneEpoch(member, call);
    if (response === undefined) return undefined;
    if (check.mayHaveSplitBrain && check.exceptions.use("unseen loss")) return undefined;

    check.acknowledgedIndex = check.observedIndex;
    return response;
  }

  async #mark(member: SimMember): Promise<void> {
    const key = this.#state.newMarker();
    const request = { key: bytesOf(key), value: bytesOf(valueOfMarker(key)) };
    const response = await this.#write(member, () => this.#client.send(member, "put", request));
    if (response === undefined) return;

    const revision = Number(response.header!.revision);
    this.#options.check.acknowledged(key, revision);
    this.#state.onMarked(key, revision);
  }

  /** This write needs the old value, so that a corrupt row blocks its replay. */
  async #touch(member: SimMember): Promise<void> {
    const key = this.pickOldMarker();
    if (key === undefined) return;

    const request = { key: bytesOf(key), ignoreValue: true };
    const response = await this.#write(member, () => this.#client.send(member, "put", request));
    if (response !== undefined)
      this.#options.check.acknowledged(undefined, Number(response.header!.revision));
  }

  /** Resolves with undefined as `#inOneEpoch` does. */
  async #change<T>(
    member: SimMember,
    values: Record<string, string | undefined>,
    call: () => Promise<T>,
  ): Promise<T | undefined> {
    const change = this.#state.newChange(new Map(Object.entries(values)), this.#options.check.epoch);
    const response = await this.#write(member, call).catch((error: Error) => {
      if (error.message === "refused") this.#state.onRefused(change);
      throw error;
    });

    if (response !== undefined) this.#state.onChanged(change);
    return response;
  }

  async #put(member: SimMember, key: string, lease = 0n): Promise<void> {
    const value = `value ${++this.#lastNumber}`;
    const request = { key: bytesOf(key), value: bytesOf(value), lease };
    const response = await this.#change(member, { [key]: describeValue(value, lease) }, () =>
      this.#client.send(member, "put", request),
    );
    if (response !== undefined)
      this.#options.check.acknowledged(undefined, Number(response.header!.revision));
  }

  #overwrite(member: SimMember): Promise<unknown> {
    return this.#put(member, this.#options.random.pick(itemKeys));
  }

  async #delete(member: SimMember): Promise<void> {
    const key = this.#options.random.pick(itemKeys);
    const response = await this.#change(member, { [key]: undefined }, () =>
      this.#client.send(member, "deleteRange", { key: bytesOf(key) }),
    );
    if (response?.deleted) this.#options.check.acknowledged(undefined, Number(response.header!.revision));
  }

  /** Grants a lease and attaches a key to it, or revokes the oldest one. */
  async #changeLeases(member: SimMember): Promise<unknown> {
    const revoked = this.#options.random.chance(0.5) ? this.#leases.shift() : undefined;
    if (revoked !== undefined) {
      const values = { [`lease ${revoked}`]: undefined, [`l${revoked}`]: undefined };
      return this.#change(member, values, () => this.#client.send(member, "revoke", { ID: revoked }));
    }

    const ID = BigInt(++this.#lastNumber);
    await this.#change(member, { [`lease ${ID}`]: present }, () =>
      this.#client.send(member, "grant", { ID, TTL: leaseTtlSeconds }),
    );
    this.#leases.push(ID);
    return this.#put(member, `l${ID}`, ID);
  }

  /** Adds a user, or deletes the oldest one. */
  async #changeUsers(member: SimMember): Promise<void> {
    const deleted = this.#options.random.chance(0.5) ? this.#users.shift() : undefined;
    if (deleted !== undefined) {
      const send = () => this.#client.send(member, "userDelete", { name: deleted });
      return void (await this.#change(member, { [`user ${deleted}`]: undefined }, send));
    }

    const name = `u${++this.#lastNumber}`;
    await this.#addUser(member, name);
    this.#users.push(name);
  }

  #addUser(member: SimMember, name: string): Promise<unknown> {
    const request = { name, options: { noPassword: true } };
    return this.#change(member, { [`user ${name}`]: present }, () =>
      this.#client.send(member, "userAdd", request),
    );
  }

  async #enableAuth(member: SimMember): Promise<void> {
    const onEnabled = this.#onAuthEnabled!;
    this.#onAuthEnabled = undefined;

    // The user exists if an earlier attempt has failed later.
    await this.#addUser(member, "root").catch(() => {});
    await this.#client.send(member, "userGrantRole", { user: "root", role: "root" });

    const send = () => this.#client.send(member, "authEnable", {});
    const response = await this.#change(member, { [authentication]: present }, send);
    if (response === undefined) return;

    this.#options.check.require(authentication);
    onEnabled();
  }

  async #read(member: SimMember): Promise<void> {
    const { check, random, onServed } = this.#options;
    // A cache could hide a corrupt row forever.
    if (member.hasUnusableData) member.server?.store.dropCaches();

    const { required } = check;
    const isDue = this.isCalm || member.hasUnusableData || this.#checkedEpoch !== check.epoch;
    const readsValues = isDue || random.chance(0.2);
    const state = await this.#inOneEpoch(member, () => this.#readState(member, readsValues));
    if (state === undefined) return;

    const keys = state.markers.map(({ key }) => key);
    check.served(new Set([...keys, ...state.items.keys()]), required);
    if (readsValues) {
      this.#state.onServed(state, check);
      this.#checkedEpoch = check.epoch;
    }
    onServed();
  }

  async #readState(member: SimMember, readsValues: boolean): Promise<ServedState | undefined> {
    const client = this.#client;
    const { incarnation } = member;
    const all = { key: bytesOf("\0"), rangeEnd: bytesOf("\0"), keysOnly: !readsValues };
    const { kvs } = await client.send(member, "range", all);
    const { leases } = await client.send(member, "leases", {});

    // Only the range is linearizable, so a member that has restarted since may have been behind.
    if (member.incarnation !== incarnation) return undefined;

    const rows = kvs.map(({ key, value, lease, createRevision }) => ({
      key: textOf(key),
      value: describeValue(textOf(value), lease),
      createRevision: Number(createRevision),
    }));
    const items = new Map(rows.filter(({ key }) => !isMarker(key)).map(({ key, value }) => [key, value]));
    for (const { ID } of leases) items.set(`lease ${ID}`, present);

    // A request for these would be an entry, and the member would never be idle.
    const auth = member.server!.auth.state;
    for (const name of auth.userNames()) items.set(`user ${name}`, present);
    if (auth.enabled) items.set(authentication, present);

    return { markers: rows.filter(({ key }) => isMarker(key)), items };
  }
}

const describeValue = (value: string, lease: bigint): string =>
  lease === 0n ? value : `${value} with lease ${lease}`;

/**
 * A client that grants leases and attaches keys to them. It renews some, revokes some and lets others expire.
 */
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import {
  LeaseGrantRequestSchema,
  LeaseGrantResponseSchema,
  LeaseKeepAliveRequestSchema,
  type LeaseKeepAliveResponse,
  LeaseKeepAliveResponseSchema,
  LeaseRevokeRequestSchema,
  LeaseTimeToLiveRequestSchema,
  LeaseTimeToLiveResponseSchema,
  PutRequestSchema,
} from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { LeaseId } from "../../../src/lib/ids.ts";
import { Violation } from "../check/violation.ts";
import { anyMember, bytesOf, runClient, type Workload } from "./workload.ts";

const leasesMax = 6;

export class LeaseClient {
  readonly #workload: Workload;
  readonly #number: number;
  #leases: LeaseId[] = [];
  #granted = 0;
  #renewalCalls = 0;

  constructor(workload: Workload, number: number) {
    this.#workload = workload;
    this.#number = number;
  }

  start(): void {
    runClient(this.#workload, () => this.#step());
  }

  async #step(): Promise<void> {
    const { random, leases } = this.#workload;
    leases.checkNewEntries();
    const dice = random.below(100);
    const lease = this.#leases.length > 0 ? random.pick(this.#leases) : undefined;
    if (lease === undefined || (dice < 15 && this.#leases.length < leasesMax)) await this.#grant();
    else if (dice < 75) await this.#keepAlive(lease);
    else if (dice < 88) await this.#attach(lease);
    else if (dice < 94) await this.#timeToLive(lease);
    else if (dice < 97) await this.#revoke(lease);
    else this.#forget(lease);
  }

  async #grant(): Promise<void> {
    const { network, random, leases, cluster } = this.#workload;
    const TTL = BigInt(2 + random.below(12));
    const startMs = cluster.events.nowMs;
    // The client picks the ID, so that a grant whose response was lost cannot be confused with another.
    const ID = BigInt(this.#number * 1_000_000 + ++this.#granted);
    const request = toBinary(LeaseGrantRequestSchema, create(LeaseGrantRequestSchema, { ID, TTL }));
    const result = await network.call(anyMember(this.#workload), "/etcdserverpb.Lease/LeaseGrant", request);
    if (result.kind !== "response") return;
    const granted = fromBinary(LeaseGrantResponseSchema, result.bytes);
    leases.granted(ID as LeaseId, Number(granted.TTL), startMs);
    this.#leases.push(ID as LeaseId);
  }

  /** Renews `first`. Every fourth call pipelines all of the client's leases after it on the same stream. */
  #keepAlive(first: LeaseId): Promise<void> {
    const { network, cluster, leases, fail } = this.#workload;
    const startMs = cluster.events.nowMs;
    const pending = ++this.#renewalCalls % 4 === 0 ? [first, ...this.#leases] : [first];
    return new Promise((resolve) => {
      const onResponse = ({ ID, TTL }: LeaseKeepAliveResponse) => {
        const id = pending.shift();
        if (id !== ID) throw new Violation("leases", `the response for lease ${ID} came instead of ${id}`);
        leases.renewed(id, Number(TTL), startMs);
        if (TTL === 0n) this.#forget(id);
        if (pending.length > 0) return;
        resolve();
        stream.halfClose();
      };
      const stream = network.open(anyMember(this.#workload), "/etcdserverpb.Lease/LeaseKeepAlive", {
        onMessage: (bytes) => {
          try {
            onResponse(fromBinary(LeaseKeepAliveResponseSchema, bytes));
          } catch (error) {
            fail(error);
          }
        },
        onEnd: () => resolve(),
      });
      for (const ID of pending) {
        stream.send(toBinary(LeaseKeepAliveRequestSchema, create(LeaseKeepAliveRequestSchema, { ID })));
      }
      cluster.events.after(3_000, () => {
        stream.close();
        resolve();
      });
    });
  }

  async #attach(lease: LeaseId): Promise<void> {
    const { network, responseCheck, random } = this.#workload;
    const key = `l/${this.#number}/${random.below(4)}`;
    const value = String(random.below(1_000_000));
    const request = create(PutRequestSchema, { key: bytesOf(key), value: bytesOf(value), lease });
    const { floor } = responseCheck;
    const result = await network.call(
      anyMember(this.#workload),
      "/etcdserverpb.KV/Put",
      toBinary(PutRequestSchema, request),
    );
    if (result.kind === "error" && result.error.message.includes("lease not found")) {
      this.#mustBeGone(lease);
    } else if (result.kind === "response") {
      const revision = Number(fromBinary(LeaseGrantResponseSchema, result.bytes).header!.revision);
      responseCheck.ended(`put with lease ${lease}`, revision, floor);
      responseCheck.acknowledged(`put with lease ${lease}`, revision, [{ key, value }]);
    }
  }

  async #timeToLive(id: LeaseId): Promise<void> {
    const { network } = this.#workload;
    const request = create(LeaseTimeToLiveRequestSchema, { ID: id, keys: true });
    const bytes = toBinary(LeaseTimeToLiveRequestSchema, request);
    const result = await network.call(
      anyMember(this.#workload),
      "/etcdserverpb.Lease/LeaseTimeToLive",
      bytes,
    );
    if (result.kind !== "response") return;
    if (fromBinary(LeaseTimeToLiveResponseSchema, result.bytes).TTL === -1n) this.#mustBeGone(id);
  }

  async #revoke(id: LeaseId): Promise<void> {
    const { network, leases } = this.#workload;
    leases.revokeRequested(id);
    this.#forget(id);
    const request = toBinary(LeaseRevokeRequestSchema, create(LeaseRevokeRequestSchema, { ID: id }));
    const result = await network.call(anyMember(this.#workload), "/etcdserverpb.Lease/LeaseRevoke", request);
    if (result.kind === "response") this.#mustBeGone(id);
  }

  #mustBeGone(id: LeaseId): void {
    this.#forget(id);
    if (this.#workload.truth.leases.has(id)) {
      throw new Violation("leases", `lease ${id} was reported gone but still exists`);
    }
  }

  #forget(id: LeaseId): void {
    this.#leases = this.#leases.filter((other) => other !== id);
  }
}

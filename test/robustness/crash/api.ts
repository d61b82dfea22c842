/** The calls that are specific to the crash suite, over a single connection. */
import { KV, Lease, Maintenance } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { type GrpcCall, GrpcClient } from "../../framework/grpc-client.ts";
import { bytesOf, type Event, eventOf, type Row, TestClient, textOf } from "../../framework/test-client.ts";

/** A change to one key. An undefined `value` means a delete. */
export type Change = Omit<Event, "revision">;

export class Api extends TestClient {
  constructor(url: string) {
    super(new GrpcClient(url));
  }

  /** Applies the changes in order in a single revision and returns that revision. */
  async change(changes: readonly Change[]): Promise<number> {
    const [only] = changes;
    if (changes.length === 1 && only?.value !== undefined)
      return this.put(only.key, only.value, { lease: only.lease });
    const success = changes.map((c) => ({
      request:
        c.value === undefined
          ? { case: "requestDeleteRange" as const, value: { key: bytesOf(c.key) } }
          : {
              case: "requestPut" as const,
              value: { key: bytesOf(c.key), value: bytesOf(c.value), lease: c.lease },
            },
    }));
    return Number((await this.call(KV.method.txn, { success })).header?.revision);
  }

  /** Deletes all keys with the prefix. Returns the revision and the number of deleted keys. */
  async deletePrefix(prefix: string): Promise<{ revision: number; deleted: number }> {
    const range = {
      key: bytesOf(prefix),
      rangeEnd: bytesOf(`${prefix.slice(0, -1)}${next(prefix.slice(-1))}`),
    };
    const { header, deleted } = await this.call(KV.method.deleteRange, range);
    return { revision: Number(header?.revision), deleted: Number(deleted) };
  }

  /** Returns the current revision, using a linearizable read. */
  async revision(): Promise<number> {
    return Number(
      (await this.call(KV.method.range, { key: bytesOf("none"), countOnly: true })).header?.revision,
    );
  }

  async all(revision: number): Promise<Row[]> {
    return (await this.readAll(revision)).rows;
  }

  async defragment(): Promise<void> {
    await this.call(Maintenance.method.defragment, {});
  }

  async hash(revision: number): Promise<{ hash: number; compactRevision: number }> {
    const { hash, compactRevision } = await this.call(Maintenance.method.hashKV, {
      revision: BigInt(revision),
    });
    return { hash, compactRevision: Number(compactRevision) };
  }

  async revoke(ID: bigint): Promise<void> {
    await this.call(Lease.method.leaseRevoke, { ID });
  }

  /** Returns the remaining TTL in seconds (-1 if the lease does not exist) and the attached keys. */
  async timeToLive(ID: bigint): Promise<{ ttl: number; grantedTtl: number; keys: string[] }> {
    const { TTL, grantedTTL, keys } = await this.call(Lease.method.leaseTimeToLive, { ID, keys: true });
    return { ttl: Number(TTL), grantedTtl: Number(grantedTTL), keys: keys.map(textOf).sort() };
  }

  async leases(): Promise<bigint[]> {
    return (await this.call(Lease.method.leaseLeases, {})).leases.map(({ ID }) => ID);
  }

  /**
   * Watches all keys starting at revision `from`. If that revision is compacted, `onCompacted` receives the
   * compaction revision.
   */
  watch(
    from: number,
    onEvents: (events: Event[]) => void,
    onCompacted: (revision: number) => void = () => undefined,
    onCreated: () => void = () => undefined,
  ): GrpcCall {
    return this.watchAll(from, ({ canceled, created, compactRevision, events }) => {
      if (canceled) onCompacted(Number(compactRevision));
      else if (created) onCreated();
      if (events.length > 0) onEvents(events.map(eventOf));
    });
  }
}

const next = (character: string): string => String.fromCharCode(character.charCodeAt(0) + 1);

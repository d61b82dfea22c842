/**
 * A client that compacts up to the current revision, reads old revisions in write transactions, and
 * defragments stores. Sometimes it pauses all other clients, so that the current revision stays equal to the
 * compact revision.
 */
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import {
  CompactionRequestSchema,
  DeleteRangeRequestSchema,
  DeleteRangeResponseSchema,
  PutRequestSchema,
  RangeRequestSchema,
  RequestOpSchema,
  TxnRequestSchema,
  TxnResponseSchema,
} from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { SimMember } from "../world/sim-member.ts";
import { anyMember, bytesOf, type Workload } from "./workload.ts";

const keys = ["h/a", "h/b", "h/c"];

export class HistoryClient {
  readonly #workload: Workload;
  readonly #number: number;
  readonly #everyMs: number;
  #values = 0;

  constructor(workload: Workload, number: number, everyMs: number) {
    this.#workload = workload;
    this.#number = number;
    this.#everyMs = everyMs;
  }

  start(): void {
    const { cluster, random, isOver, fail } = this.#workload;
    const again = () =>
      cluster.events.after(random.float() * 2 * this.#everyMs, () => {
        if (!isOver()) this.#step().then(again, fail);
      });
    again();
  }

  async #step(): Promise<void> {
    const dice = this.#workload.random.below(100);
    if (dice < 50) await this.#readOldAndWrite();
    else if (dice < 65) await this.#call("Maintenance/Defragment", new Uint8Array(0));
    else await this.#deleteAndCompact();
  }

  /**
   * Reads an old revision and writes in one transaction. Whether it succeeds depends on the compact revision,
   * and all members must agree on the outcome.
   */
  async #readOldAndWrite(): Promise<void> {
    const { random, truth, responseCheck, counts } = this.#workload;
    const [key, value] = [random.pick(keys), `${this.#number}:${++this.#values}`];
    const oldest = Math.max(1, truth.compactRevision - 2);
    const revision = oldest + random.below(truth.revision - oldest + 1);
    const range = create(RangeRequestSchema, {
      key: bytesOf("h/"),
      rangeEnd: bytesOf("h0"),
      revision: BigInt(revision),
    });
    const put = create(PutRequestSchema, { key: bytesOf(key), value: bytesOf(value) });
    const request = create(TxnRequestSchema, {
      success: [
        create(RequestOpSchema, { request: { case: "requestRange", value: range } }),
        create(RequestOpSchema, { request: { case: "requestPut", value: put } }),
      ],
    });
    const { floor } = responseCheck;
    const member = anyMember(this.#workload);
    const bytes = await this.#call("KV/Txn", toBinary(TxnRequestSchema, request), member);
    if (bytes === undefined) return;
    const { header, responses } = fromBinary(TxnResponseSchema, bytes);
    const what = `transaction of client ${this.#number} through ${member.name}`;
    responseCheck.ended(what, Number(header!.revision), floor);
    responseCheck.acknowledged(what, Number(header!.revision), [{ key, value }]);
    const found = responses[0]!.response;
    if (found.case === "responseRange") responseCheck.readRange(what, "h/", "h0", revision, found.value.kvs);
    counts.completed++;
  }

  /** Makes the latest change a delete at the compact revision, which watchers must still receive. */
  async #deleteAndCompact(): Promise<void> {
    const { cluster, random, lull } = this.#workload;
    if (random.chance(0.5)) lull.untilMs = cluster.events.nowMs + 200 + random.below(1_000);
    const key = bytesOf(random.pick(keys));
    const put = create(PutRequestSchema, { key, value: bytesOf(`${this.#number}:${++this.#values}`) });
    await this.#call("KV/Put", toBinary(PutRequestSchema, put));
    const deletion = toBinary(DeleteRangeRequestSchema, create(DeleteRangeRequestSchema, { key }));
    const bytes = await this.#call("KV/DeleteRange", deletion);
    if (bytes === undefined) return;
    const { revision } = fromBinary(DeleteRangeResponseSchema, bytes).header!;
    const compaction = create(CompactionRequestSchema, { revision });
    await this.#call("KV/Compact", toBinary(CompactionRequestSchema, compaction));
  }

  async #call(
    method: string,
    request: Uint8Array,
    member: SimMember = anyMember(this.#workload),
  ): Promise<Uint8Array | undefined> {
    const result = await this.#workload.network.call(member, `/etcdserverpb.${method}`, request);
    return result.kind === "response" ? result.bytes : undefined;
  }
}

/**
 * A client that writes several keys at once, reads ranges, sends transactions with only compares, and
 * compacts.
 */
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import {
  CompactionRequestSchema,
  Compare_CompareTarget,
  DeleteRangeRequestSchema,
  PutRequestSchema,
  RangeRequestSchema,
  RangeResponseSchema,
  type RequestOp,
  RequestOpSchema,
  TxnRequestSchema,
  type TxnResponse,
  TxnResponseSchema,
} from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { Violation } from "../check/violation.ts";
import { anyMember, bytesOf, runClient, type Workload } from "./workload.ts";

const keys = Array.from({ length: 12 }, (_, i) => `s/${String.fromCharCode(97 + i)}`);
/** Number of revisions that compaction retains. */
const revisionsKept = 30;

export class RangeClient {
  readonly #workload: Workload;
  readonly #number: number;
  readonly #compacts: boolean;
  #values = 0;
  #linearizableReads = 0;

  constructor(workload: Workload, number: number, options: { readonly compacts: boolean }) {
    this.#workload = workload;
    this.#number = number;
    this.#compacts = options.compacts;
  }

  start(): void {
    runClient(this.#workload, () => this.#step());
  }

  async #step(): Promise<void> {
    const { random } = this.#workload;
    const dice = random.below(100);
    if (dice < 45) await this.#write();
    else if (dice < 95 || !this.#compacts) await this.#anyRead(random.chance(0.4));
    else await this.#compact();
  }

  #anyRead(serializable: boolean): Promise<void> {
    if (serializable || ++this.#linearizableReads % 2 === 1) return this.#read(serializable);
    return this.#compare((this.#linearizableReads / 2) % 3);
  }

  /**
   * Sends a compare-only transaction, nested `depth` levels deep, that tests whether a key has changed since
   * the call started.
   */
  async #compare(depth: number): Promise<void> {
    const { network, responseCheck, random, counts, truth } = this.#workload;
    const key = random.pick(keys);
    const { floor } = responseCheck;
    const modRevisionAt = (revision: number) => truth.keyAt(key, revision)?.modRevision ?? 0;
    const targetUnion = { case: "modRevision", value: BigInt(modRevisionAt(floor)) } as const;
    const compare = { key: bytesOf(key), target: Compare_CompareTarget.MOD, targetUnion };
    let request = create(TxnRequestSchema, { compare: [compare] });
    for (let level = 0; level < depth; level++) {
      request = create(TxnRequestSchema, { success: [{ request: { case: "requestTxn", value: request } }] });
    }
    const member = anyMember(this.#workload);
    const result = await network.call(member, "/etcdserverpb.KV/Txn", toBinary(TxnRequestSchema, request));
    if (result.kind !== "response") {
      counts.failed++;
      return;
    }
    let response = fromBinary(TxnResponseSchema, result.bytes);
    const revision = Number(response.header!.revision);
    const what = `compare at depth ${depth} of client ${this.#number} through ${member.name}`;
    responseCheck.ended(what, revision, floor);
    for (let level = 0; level < depth; level++)
      response = response.responses[0]!.response.value as TxnResponse;
    if (response.succeeded !== (modRevisionAt(revision) === modRevisionAt(floor))) {
      throw new Violation("reads", `${what} does not match revision ${revision}`);
    }
    counts.completed++;
  }

  async #write(): Promise<void> {
    const { network, responseCheck, random, counts } = this.#workload;
    const chosen = [...new Set(Array.from({ length: 1 + random.below(4) }, () => random.pick(keys)))];
    const changes = chosen.map((key) =>
      random.chance(0.85)
        ? { key, value: `${this.#number}:${++this.#values}${"x".repeat(random.below(60))}` }
        : { key },
    );
    const request = create(TxnRequestSchema, { success: changes.map(operation) });
    const member = anyMember(this.#workload);
    const { floor } = responseCheck;
    const result = await network.call(member, "/etcdserverpb.KV/Txn", toBinary(TxnRequestSchema, request));
    if (result.kind !== "response") {
      counts[result.kind === "unknown" ? "unknown" : "failed"]++;
      return;
    }
    const { header, responses } = fromBinary(TxnResponseSchema, result.bytes);
    const what = `transaction of client ${this.#number} through ${member.name}`;
    const revision = Number(header!.revision);
    responseCheck.ended(what, revision, floor);
    const effective = changes.filter((change, i) => {
      const { response } = responses[i]!;
      return "value" in change || (response.case === "responseDeleteRange" && response.value.deleted > 0n);
    });
    responseCheck.acknowledged(what, revision, effective);
    counts.completed++;
  }

  async #read(serializable: boolean): Promise<void> {
    const { network, responseCheck, random, counts } = this.#workload;
    const [from, to] = [random.pick(keys), "s/z"];
    const request = create(RangeRequestSchema, { key: bytesOf(from), rangeEnd: bytesOf(to), serializable });
    const member = anyMember(this.#workload);
    const { floor } = responseCheck;
    const result = await network.call(
      member,
      "/etcdserverpb.KV/Range",
      toBinary(RangeRequestSchema, request),
    );
    if (result.kind !== "response") {
      counts.failed++;
      return;
    }
    const { header, kvs } = fromBinary(RangeResponseSchema, result.bytes);
    const revision = Number(header!.revision);
    const what = `${serializable ? "serializable " : ""}range of client ${this.#number} through ${member.name}`;
    if (!serializable) responseCheck.ended(what, revision, floor);
    responseCheck.readRange(what, from, to, revision, kvs);
    counts.completed++;
  }

  async #compact(): Promise<void> {
    const { network, truth } = this.#workload;
    const revision = BigInt(truth.revision - revisionsKept);
    if (revision <= 0n) return;
    const request = toBinary(CompactionRequestSchema, create(CompactionRequestSchema, { revision }));
    await network.call(anyMember(this.#workload), "/etcdserverpb.KV/Compact", request);
  }
}

function operation(change: { readonly key: string; readonly value?: string }): RequestOp {
  const key = bytesOf(change.key);
  if (change.value === undefined) {
    const value = create(DeleteRangeRequestSchema, { key });
    return create(RequestOpSchema, { request: { case: "requestDeleteRange", value } });
  }
  const value = create(PutRequestSchema, { key, value: bytesOf(change.value) });
  return create(RequestOpSchema, { request: { case: "requestPut", value } });
}

import type { GrpcCode } from "../../codec/errors/etcd-error.ts";
import type { Histogram } from "../../lib/metrics.ts";
import type { CallTimes, EndedCall } from "../grpc.ts";

/** The per-method counters that go-grpc-prometheus exports. */
export interface MethodCounters {
  started: number;
  messagesReceived: number;
  messagesSent: number;
  /** Completed calls, indexed by gRPC status code (0 to 16). */
  readonly handled: number[];
}

export interface MethodRecord {
  readonly counters: MethodCounters;
  /** Call latency in seconds, if latency is recorded. */
  readonly seconds: Histogram | undefined;
}

/** Message bytes, excluding length prefixes (etcd_network_client_grpc_{received,sent}_bytes_total). */
export interface GrpcCounters {
  receivedBytes: number;
  sentBytes: number;
}

/** Metrics for all calls of a server, whether they arrive over gRPC or another protocol. */
export class CallRecords {
  readonly methods: ReadonlyMap<string, MethodRecord>;
  readonly bytes: GrpcCounters = { receivedBytes: 0, sentBytes: 0 };
  readonly times: CallTimes | undefined;

  constructor(paths: Iterable<string>, times?: CallTimes) {
    const methods = new Map<string, MethodRecord>();
    for (const path of paths) {
      const counters = { started: 0, messagesReceived: 0, messagesSent: 0, handled: new Array(17).fill(0) };
      methods.set(path, { counters, seconds: times?.histogramOf(path) });
    }
    this.methods = methods;
    this.times = times;
  }

  /** Records the start of a call. Returns undefined for an unknown method. */
  start(path: string): CallRecord | undefined {
    const method = this.methods.get(path);
    return method && new CallRecord(this, method);
  }
}

/**
 * Records the metrics of one call. Native gRPC calls update the counters directly, because they are the hot
 * path.
 */
export class CallRecord {
  readonly #records: CallRecords;
  readonly #method: MethodRecord;
  readonly #startMs: number;

  constructor(records: CallRecords, method: MethodRecord) {
    this.#records = records;
    this.#method = method;
    this.#startMs = records.times?.now() ?? 0;
    method.counters.started++;
  }

  received(bytes: number): void {
    this.#method.counters.messagesReceived++;
    this.#records.bytes.receivedBytes += bytes;
  }

  sent(bytes: number): void {
    this.#method.counters.messagesSent++;
    this.#records.bytes.sentBytes += bytes;
  }

  /** Records the end of the call. `request` is set only for single-request calls. */
  ended(
    code: GrpcCode,
    call: Omit<EndedCall, "tookMs" | "request"> & { readonly request: Uint8Array | undefined },
  ): void {
    const { times } = this.#records;
    this.#method.counters.handled[code]!++;
    if (times === undefined) return;
    const tookMs = times.now() - this.#startMs;
    this.#method.seconds?.observe(tookMs / 1000);
    const { request } = call;
    if (request !== undefined && tookMs > times.slowMs) times.onSlow({ ...call, request, tookMs });
  }
}

/** etcd_server_client_requests_total: calls by the version of the API that the client says it was made for. */
import type { Counter, Metrics } from "../lib/metrics.ts";
import type { GrpcCall, Metadata } from "../transport/grpc.ts";

/** A client may say anything; what comes after so many different versions counts as one more. */
const versionsMax = 64;
const versionCharsMax = 32;

export type Kind = "unary" | "stream";

export class ClientRequests {
  readonly #metrics: Metrics;
  /** By what clients said. */
  readonly #known = { unary: new Map<string, Counter>(), stream: new Map<string, Counter>() };
  readonly #versions = new Set<string>();
  /** The requests of a chunk come from one connection, so most are like the one before: then there is nothing to look up. */
  #lastMetadata: Metadata | undefined;
  #lastKind: Kind = "unary";
  #last: Counter | undefined;

  constructor(metrics: Metrics) {
    this.#metrics = metrics;
  }

  /** Calls that a lock or an election makes for its client (`madeFor`) are not counted. */
  count({ metadata, madeFor }: GrpcCall & { readonly madeFor?: string | undefined }, kind: Kind): void {
    if (madeFor !== undefined) return;
    if (metadata !== this.#lastMetadata || kind !== this.#lastKind) {
      this.#last = this.#counterFor(metadata, kind);
      this.#lastMetadata = metadata;
      this.#lastKind = kind;
    }
    this.#last!.inc();
  }

  /** Calls with a deadline all have metadata of their own. */
  #counterFor(metadata: Metadata, kind: Kind): Counter {
    const said = metadata.get("client-api-version") ?? "unknown";
    return this.#known[kind].get(said) ?? this.#counterOf(said, kind);
  }

  #counterOf(said: string, kind: Kind): Counter {
    const isPlain = said.length <= versionCharsMax && /^[\x20-\x7e]*$/.test(said);
    const isRoom = this.#versions.has(said) || this.#versions.size < versionsMax;
    const version = isPlain && isRoom ? said : "other";
    this.#versions.add(version);
    const counter = this.#metrics.counter(
      "etcd_server_client_requests_total",
      "The total number of client requests per client version.",
      { type: kind, client_api_version: version },
    );
    if (version === said) this.#known[kind].set(said, counter);
    return counter;
  }
}

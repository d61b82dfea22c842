/** Registers call and connection metrics under etcd's names. */

import { codeNames } from "../../codec/errors/table.ts";
import { methodsOf } from "../../codec/services.ts";
import type { Labels, Metrics } from "../../lib/metrics.ts";
import type { Problems } from "../../lib/problems.ts";
import type { RpcServer as TransportServer } from "../../transport/rpc-server.ts";
import { services } from "./services.ts";

/** What a member's server holds and rejects beyond its transport. */
interface MemberAdmission {
  readonly heavyWork: { readonly rejections: number };
  readonly stateLimit: { readonly usedBytes: number };
}

export function registerTransportMetrics(
  metrics: Metrics,
  transport: TransportServer,
  problems?: Problems,
  member?: MemberAdmission,
): void {
  const bytes = (direction: "received" | "sent", read: () => number) => {
    const name = `etcd_network_client_grpc_${direction}_bytes_total`;
    metrics.observed("counter", name, `The total number of bytes ${direction} to grpc clients.`, read);
  };
  bytes("received", () => transport.counters.grpcReceivedBytes);
  bytes("sent", () => transport.counters.grpcSentBytes);
  metrics.observed(
    "gauge",
    "etclite_open_connections",
    "Number of open client connections.",
    () => transport.counters.openHttp2Connections + transport.counters.openHttp1Connections,
  );
  const { memory, requests, anonymous, responses, rejections } = transport.admission;
  const byKind = (values: Record<string, number>) =>
    Object.entries(values).map(([kind, value]) => [{ kind }, value] as const);
  metrics.collected("gauge", "etclite_admission_bytes", "Estimated memory that clients hold.", () =>
    byKind({
      state: memory.keptBytes,
      requests: requests.usedBytes + anonymous.usedBytes,
      responses: responses.usedBytes,
      ...(member && { leases_and_users: member.stateLimit.usedBytes }),
    }),
  );
  const rejectedCalls = () => rejections.call + (member?.heavyWork.rejections ?? 0);
  metrics.collected(
    "counter",
    "etclite_admission_rejections_total",
    "Calls and watchers rejected, and connections closed, at a limit.",
    () => byKind({ ...rejections, call: rejectedCalls() }),
  );
  const rejected = () => rejectedCalls() + rejections.watcher + rejections.connection;
  problems?.observeCount("memory", rejected, "rejects clients at its limits");
  countCalls(metrics, transport);
}

/**
 * These hundreds of series are created only when scraped. Creating them eagerly would take a quarter of a
 * first start.
 */
function countCalls(metrics: Metrics, transport: TransportServer): void {
  const all = methodLabels();
  const methods = [...transport.methods].flatMap(([path, { counters }]) => {
    const labels = all.get(path);
    return labels === undefined ? [] : [{ labels, counters }];
  });
  type Counters = (typeof methods)[number]["counters"];
  const family = (
    name: string,
    help: string,
    read: (counters: Counters, type: string | undefined) => number,
  ) =>
    metrics.collected("counter", name, help, () =>
      methods.map(({ labels, counters }) => [labels, read(counters, labels["grpc_type"])] as const),
    );
  family(
    "grpc_server_started_total",
    "Total number of RPCs started on the server.",
    ({ started }) => started,
  );
  family(
    "grpc_server_msg_received_total",
    "Total number of RPC stream messages received on the server.",
    // etcd's interceptor also counts the read that finds the end of the stream.
    ({ messagesReceived, handled }, type) => messagesReceived + (type === "bidi_stream" ? sum(handled) : 0),
  );
  family(
    "grpc_server_msg_sent_total",
    "Total number of gRPC stream messages sent by the server.",
    // etcd's interceptor counts one message per unary call, also if the call fails.
    ({ messagesSent, handled }, type) => (type === "unary" ? sum(handled) : messagesSent),
  );
  metrics.collected(
    "counter",
    "grpc_server_handled_total",
    "Total number of RPCs completed on the server, regardless of success or failure.",
    () =>
      methods.flatMap(({ labels, counters }) =>
        codeNames.map((code, at) => [{ grpc_code: code, ...labels }, counters.handled[at] ?? 0] as const),
      ),
  );
}

const sum = (counts: readonly number[]): number => counts.reduce((total, count) => total + count, 0);

/** Returns the go-grpc-prometheus labels of every method, keyed by path. */
export function methodLabels(): Map<string, Labels> {
  const names = {
    unary: "unary",
    server_streaming: "server_stream",
    client_streaming: "client_stream",
    bidi_streaming: "bidi_stream",
  };
  return new Map(
    services.flatMap((service) =>
      methodsOf(service).map(({ path, name, kind }): [string, Labels] => [
        path,
        { grpc_method: name, grpc_service: service.typeName, grpc_type: names[kind] },
      ]),
    ),
  );
}

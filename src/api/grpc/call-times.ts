/** Call latency: histograms (`--metrics extensive`) and log messages for slow calls. */
import { Reader } from "../../codec/protowire-read.ts";
import { formatGoDuration } from "../../lib/go-duration.ts";
import type { LogFields, Logger } from "../../lib/logger.ts";
import type { Metrics } from "../../lib/metrics.ts";
import { deleteRange } from "../../state/requests/kv/delete-range.ts";
import { put } from "../../state/requests/kv/put.ts";
import { range } from "../../state/requests/kv/range.ts";
import { txn } from "../../state/requests/kv/txn.ts";
import { hasManyOps } from "../../state/requests/request-kind.ts";
import type { CallTimes, EndedCall } from "../../transport/grpc.ts";
import { methodLabels } from "./transport-metrics.ts";

/** The default buckets of go-grpc-prometheus. */
const secondsBounds = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];
/** Larger responses are not parsed for their count. */
const countBytesMax = 256 * 1024;

export interface CallTimesOptions {
  readonly metrics: Metrics;
  readonly logger: Logger;
  readonly now: () => number;
  readonly wallMs: () => number;
  /** `--metrics extensive`. */
  readonly extensive: boolean;
  /** `--warning-unary-request-duration`, in milliseconds. */
  readonly warnAfterMs: number;
}

export function callTimes(options: CallTimesOptions): CallTimes {
  const { metrics, logger, now, wallMs, extensive, warnAfterMs } = options;
  const labels = methodLabels();
  const logsAllCalls = logger.enabled("debug");
  return {
    now,
    histogramOf(path) {
      const methodLabelSet = labels.get(path);
      if (!extensive || methodLabelSet === undefined) return undefined;
      const help =
        "Histogram of response latency (seconds) of gRPC that had been application-level handled by the server.";
      return metrics.histogram("grpc_server_handling_seconds", help, secondsBounds, methodLabelSet);
    },
    // At debug level, etcd logs every call.
    slowMs: logsAllCalls ? -1 : warnAfterMs,
    onSlow(call) {
      if (labels.get(call.path)?.["grpc_type"] !== "unary" || !logger.enabled("warn")) return;
      const fields = requestStats(call, wallMs() - call.tookMs);
      if (logsAllCalls) logger.debug("request stats", fields);
      else logger.warn("request stats", fields);
    },
  };
}

function requestStats(call: EndedCall, startWallMs: number): LogFields {
  const sizes = sizesOf(call);
  return {
    "start time": new Date(startWallMs).toISOString().replace("Z", "000Z"),
    "time spent": formatGoDuration(call.tookMs),
    remote: call.peer.address,
    "response type": call.path,
    "request count": sizes.requests,
    "request size": sizes.requestBytes,
    "response count": sizes.responses,
    "response size": sizes.responseBytes,
    "request content": sizes.content,
  };
}

interface Sizes {
  readonly requests: number;
  readonly requestBytes: number;
  readonly responses: number;
  readonly responseBytes: number;
  readonly content: string;
}

/** The values that etcd logs for methods without request statistics. */
const unknownSizes: Sizes = { requests: -1, requestBytes: -1, responses: -1, responseBytes: -1, content: "" };

function sizesOf({ path, request, response }: EndedCall): Sizes {
  const requestBytes = request.length;
  const responseBytes = response.reduce((sum, part) => sum + part.length, 0);
  const sizes = (requests: number, responses: number, content: string): Sizes => ({
    requests,
    requestBytes,
    responses,
    responseBytes,
    content,
  });
  try {
    switch (path.slice("/etcdserverpb.KV/".length)) {
      case "Range":
        return sizes(0, readUintField(response.at(-1), 4), range.describe(range.decode(request)));
      case "Put":
        return sizes(1, 0, put.describe(put.decode(request)));
      case "DeleteRange":
        return sizes(0, readUintField(response[0], 2), deleteRange.describe(deleteRange.decode(request)));
      case "Txn": {
        if (hasManyOps(txn, request)) return sizes(-1, 0, "");
        const decoded = txn.decode(request);
        const { length } = readUintField(response[0], 2) === 1 ? decoded.success : decoded.failure;
        return sizes(length, 0, txn.describe(decoded));
      }
      default:
        return unknownSizes;
    }
  } catch {
    // The request is malformed and was rejected.
    return unknownSizes;
  }
}

/** Returns the value of a varint field in a message or message chunk, or 0 if it is absent. */
function readUintField(message: Uint8Array | undefined, field: number): number {
  if (message === undefined || message.length > countBytesMax) return 0;
  const reader = new Reader(message);
  let value = 0;
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === field * 8) value = reader.uint();
    else reader.skip(tag);
  }
  return value;
}

/**
 * Exports spans to a collector with the OpenTelemetry SDK (OTLP over gRPC). Loaded only with
 * `--enable-distributed-tracing`.
 */

import { ROOT_CONTEXT, type Span, SpanKind, SpanStatusCode, type Tracer, trace } from "@opentelemetry/api";
import { ExportResultCode, getNumberFromEnv, getStringFromEnv } from "@opentelemetry/core";
import { ProtobufTraceSerializer, TraceExporterMetricsHelper } from "@opentelemetry/otlp-transformer";
import { resourceFromAttributes } from "@opentelemetry/resources";
import {
  AlwaysOffSampler,
  BatchSpanProcessor,
  ParentBasedSampler,
  type SpanExporter as SdkExporter,
  TraceIdRatioBasedSampler,
  TracerProvider,
} from "@opentelemetry/sdk-trace";
import { GrpcCode } from "../../codec/errors/etcd-error.ts";
import { percentDecoded } from "../../lib/etcd-url.ts";
import { IoAwareTimer } from "../../lib/io-aware-timer.ts";
import { collectorTarget } from "./collector-target.ts";
// biome-ignore lint/correctness/useImportExtensions: the rule mistakes the declaration file for the module.
import { convertLegacyOtlpGrpcOptions, createOtlpGrpcExportDelegate } from "./otlp-exporter.cjs";
import { joinInt64s, splitInt64 } from "./span-int64.ts";

export interface SpanExporterOptions {
  /** A gRPC target, such as `host:port` or `unix:///path`. */
  readonly address: string;
  readonly serviceName: string;
  /** Omitted from spans if empty. */
  readonly instanceId: string;
  /** Applies to calls that carry no trace context. */
  readonly samplingRatePerMillion: number;
  /** Called when an export fails, and not again until one has succeeded. */
  readonly onFailure: (error: Error | undefined) => void;
}

type Attributes = Readonly<Record<string, string | number | bigint | boolean>>;

const million = 1_000_000;
/** Maximum time to flush the remaining spans at shutdown. */
const shutdownMsMax = 1_000;
/** Maximum number of queued spans. Further spans are dropped. */
const waitingSpansMax = 2048;

/** The gRPC codes that OpenTelemetry's semantic conventions treat as errors in a server span. */
const serverErrorCodes: ReadonlySet<number> = new Set([2, 4, 12, 13, 14, 15]);

/** Status names as spelled in the semantic conventions: "OUT_OF_RANGE", and "CANCELLED" with two Ls. */
const statusNames: ReadonlyMap<number, string> = new Map(
  Object.entries(GrpcCode).map(([name, code]) => [
    code,
    name === "canceled" ? "CANCELLED" : name.replace(/[A-Z]/g, "_$&").toUpperCase(),
  ]),
);

export class SpanExporter {
  readonly #provider: TracerProvider;
  readonly #tracer: Tracer;

  constructor({ address, serviceName, instanceId, samplingRatePerMillion, onFailure }: SpanExporterOptions) {
    const instance = instanceId === "" ? {} : { "service.instance.id": instanceId };
    const root =
      samplingRatePerMillion > 0
        ? new TraceIdRatioBasedSampler(samplingRatePerMillion / million)
        : new AlwaysOffSampler();
    // etcd's SDK reads these variables itself.
    const batches = new BatchSpanProcessor({
      exporter: reportingFailures(createOtlpExporter(address), onFailure),
      maxQueueSize: waitingSpansMax,
      maxExportBatchSize: getNumberFromEnv("OTEL_BSP_MAX_EXPORT_BATCH_SIZE") ?? 512,
      scheduledDelayMillis: getNumberFromEnv("OTEL_BSP_SCHEDULE_DELAY") ?? 5_000,
      exportTimeoutMillis: getNumberFromEnv("OTEL_BSP_EXPORT_TIMEOUT") ?? 30_000,
    });
    const attributeValueLengthLimit =
      getNumberFromEnv("OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT") ??
      getNumberFromEnv("OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT") ??
      Number.POSITIVE_INFINITY;
    this.#provider = new TracerProvider({
      resource: resourceFromAttributes({ ...attributesFromEnv(), "service.name": serviceName, ...instance }),
      sampler: new ParentBasedSampler({ root }),
      spanProcessors: [batches],
      spanLimits: { attributeValueLengthLimit },
    });
    this.#tracer = this.#provider.getTracer("go.etcd.io/etcd");
  }

  startSpan(name: string, traceparent: string | undefined, attributes: Attributes): ExportedSpan | undefined {
    const parent = parentOf(traceparent);
    const context = parent ? trace.setSpanContext(ROOT_CONTEXT, parent) : ROOT_CONTEXT;
    const options = { kind: SpanKind.SERVER, attributes: sdkAttributes(attributes) };
    const span = this.#tracer.startSpan(name, options, context);
    return span.isRecording() ? new ExportedSpan(this.#tracer, span) : undefined;
  }

  /** Flushes the remaining spans, waiting at most `shutdownMsMax`. */
  async stop(): Promise<void> {
    const late = Promise.withResolvers<void>();
    const timer = new IoAwareTimer(shutdownMsMax, late.resolve).unref();
    await Promise.race([this.#provider.shutdown().catch(() => {}), late.promise]);
    timer.cancel();
  }
}

/** Assembles the SDK's gRPC exporter from its components, because OTLPTraceExporter accepts no serializer. */
function createOtlpExporter(address: string): SdkExporter {
  const serializer: typeof ProtobufTraceSerializer = {
    ...ProtobufTraceSerializer,
    serializeRequest(spans) {
      const request = ProtobufTraceSerializer.serializeRequest(spans);
      return request && joinInt64s(request);
    },
  };
  // This URL only selects plaintext. As a URL, the address would lose its scheme, and port 80.
  const options = convertLegacyOtlpGrpcOptions({ url: "http://localhost" }, "TRACES");
  return createOtlpGrpcExportDelegate(
    { ...options, url: collectorTarget(address) },
    serializer,
    "otlp_grpc_span_exporter",
    TraceExporterMetricsHelper,
    undefined,
    "TraceExportService",
    "/opentelemetry.proto.collector.trace.v1.TraceService/Export",
  );
}

function reportingFailures(exporter: SdkExporter, onFailure: SpanExporterOptions["onFailure"]): SdkExporter {
  let isFailing = false;
  return {
    export(spans, onResult) {
      exporter.export(spans, (result) => {
        const wasFailing = isFailing;
        isFailing = result.code === ExportResultCode.FAILED;
        if (isFailing && !wasFailing) onFailure(result.error);
        onResult(result);
      });
    },
    shutdown: () => exporter.shutdown(),
  };
}

/**
 * Parses `OTEL_RESOURCE_ATTRIBUTES` as etcd's SDK does. For one malformed pair, this SDK's detector would
 * discard all others.
 */
function attributesFromEnv(): Record<string, string> {
  const pairs = (getStringFromEnv("OTEL_RESOURCE_ATTRIBUTES") ?? "").split(",").flatMap((pair) => {
    const [name = "", ...value] = pair.split("=");
    const isValid = name.trim() !== "" && value.length > 0;
    return isValid ? [[name.trim(), percentDecoded(value.join("=").trim())]] : [];
  });
  return Object.fromEntries(pairs);
}

function sdkAttributes(attributes: Attributes) {
  const entries = Object.entries(attributes).map(
    ([name, value]) => [name, typeof value === "bigint" ? splitInt64(value) : value] as const,
  );
  return Object.fromEntries(entries);
}

class ExportedSpan {
  readonly #tracer: Tracer;
  readonly #span: Span;

  constructor(tracer: Tracer, span: Span) {
    this.#tracer = tracer;
    this.#span = span;
  }

  child(name: string, attributes: Attributes): ExportedSpan {
    const context = trace.setSpan(ROOT_CONTEXT, this.#span);
    const span = this.#tracer.startSpan(name, { attributes: sdkAttributes(attributes) }, context);
    return new ExportedSpan(this.#tracer, span);
  }

  event(name: string): void {
    this.#span.addEvent(name);
  }

  end(code?: number, message?: string): void {
    if (code !== undefined) this.#setStatus(code, message);
    this.#span.end();
  }

  #setStatus(code: number, message: string | undefined): void {
    this.#span.setAttribute("rpc.response.status_code", statusNames.get(code) ?? `CODE(${code})`);
    if (serverErrorCodes.has(code)) {
      this.#span.setStatus({ code: SpanStatusCode.ERROR, ...(message === undefined ? {} : { message }) });
    }
  }
}

/** Parses a W3C `traceparent` header. Returns undefined if it is missing, invalid or has an all-zero ID. */
function parentOf(traceparent: string | undefined) {
  const match = /^[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(?:-|$)/.exec(traceparent ?? "");
  if (!match || /^0+$/.test(match[1]!) || /^0+$/.test(match[2]!)) return undefined;
  return {
    traceId: match[1]!,
    spanId: match[2]!,
    traceFlags: Number.parseInt(match[3]!, 16) & 1,
    isRemote: true,
  };
}

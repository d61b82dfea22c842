/** Profiling, metrics and distributed tracing options. */
import { bool, integer, type OptionTable, text, urls } from "../option.ts";

/** Profiling and metrics options. */
export const monitoringOptions = {
  enablePprof: bool("enable-pprof", {
    default: false,
    help: "Serve runtime profiles at /debug/pprof/.",
  }),
  /** As in etcd, any value other than "extensive" means basic. */
  metrics: text("metrics", {
    default: "basic",
    help: "Level of detail of the metrics: 'basic', or 'extensive' to add gRPC latency histograms.",
  }),
  listenMetricsUrls: urls("listen-metrics-urls", {
    default: "",
    help: "Additional URLs on which to serve /metrics and /health.",
  }),
} satisfies OptionTable;

/** OpenTelemetry tracing options. */
export const tracingOptions = {
  enableDistributedTracing: bool("enable-distributed-tracing", {
    default: false,
    help: "Export OpenTelemetry spans to a collector.",
  }),
  distributedTracingAddress: text("distributed-tracing-address", {
    default: "localhost:4317",
    help: "Address of the OpenTelemetry collector (OTLP over gRPC), such as HOST:PORT or unix:///PATH.",
  }),
  distributedTracingServiceName: text("distributed-tracing-service-name", {
    default: "etcd",
    help: "Service name reported in spans. Use the same name for all members.",
  }),
  distributedTracingInstanceId: text("distributed-tracing-instance-id", {
    default: "",
    help: "Instance ID reported in spans. Use a unique ID for each member.",
  }),
  distributedTracingSamplingRatePerMillion: integer("distributed-tracing-sampling-rate", "int", {
    default: 0,
    help: "Number of requests to sample per million.",
  }),
} satisfies OptionTable;

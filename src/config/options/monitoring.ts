/** Profiling and metrics options. */
import { bool, type OptionTable, text, urls } from "../option.ts";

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

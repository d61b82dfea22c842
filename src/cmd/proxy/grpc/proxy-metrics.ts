/** The proxy's metrics, under etcd's names. */
import type { Counter, Gauge, Metrics } from "../../../lib/metrics.ts";

export interface ProxyMetrics {
  /** Watches that share an upstream watch with another. */
  readonly watchersCoalescing: Gauge;
  /** Event deliveries that needed no separate upstream response. */
  readonly eventsCoalescing: Counter;
}

export function proxyMetrics(metrics: Metrics): ProxyMetrics {
  const name = (last: string) => `etcd_grpc_proxy_${last}`;
  // There is no response cache. These metrics exist so that dashboards that use them keep working.
  metrics.gauge(name("cache_keys_total"), "Total number of keys/ranges cached");
  metrics.gauge(name("cache_hits_total"), "Total number of cache hits");
  metrics.gauge(name("cache_misses_total"), "Total number of cache misses");
  return {
    watchersCoalescing: metrics.gauge(
      name("watchers_coalescing_total"),
      "Total number of current watchers coalescing",
    ),
    eventsCoalescing: metrics.counter(name("events_coalescing_total"), "Total number of events coalescing"),
  };
}

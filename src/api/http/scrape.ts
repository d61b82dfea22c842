/** /metrics, including the metrics that Go's Prometheus handler reports about itself. */
import type { Hono } from "hono";
import type { Metrics } from "../../lib/metrics.ts";
import { CompleteResponse, PreparedHead } from "../../transport/http.ts";
import { addRoute } from "./routing.ts";

const head = new PreparedHead(200, { "Content-Type": "text/plain; version=0.0.4; charset=utf-8" });
/** Renderings are spaced by this interval, after a burst of as many as accumulate in `burstMs`. */
const intervalMs = 250;
const burstMs = 2_000;

/** The renderer of each registry, which all ports share. */
const renderers = new WeakMap<Metrics, () => Promise<CompleteResponse>>();

/**
 * Returns a function that resolves to the current metrics. Concurrent callers share one rendering, which starts after all of
 * them have called, so a scrape never misses an earlier change.
 */
function sharedRendering(metrics: Metrics): () => Promise<CompleteResponse> {
  let next: Promise<CompleteResponse> | undefined;
  let dueMs = Number.NEGATIVE_INFINITY;
  const render = () => {
    if (next !== undefined) return next;
    const nowMs = performance.now();
    dueMs = Math.max(dueMs + intervalMs, nowMs - burstMs);
    const due = new Promise((resolve) =>
      dueMs > nowMs ? setTimeout(resolve, dueMs - nowMs) : setImmediate(resolve),
    );
    next = due.then(() => {
      next = undefined;
      return new CompleteResponse(head, [Buffer.from(metrics.expose())]);
    });
    return next;
  };
  if (!renderers.has(metrics)) renderers.set(metrics, render);
  return renderers.get(metrics)!;
}

export function addScrape(app: Hono, metrics: Metrics): void {
  const total = (code: string) =>
    metrics.counter(
      "promhttp_metric_handler_requests_total",
      "Total number of scrapes by HTTP status code.",
      { code },
    );
  const [ok] = [total("200"), total("500"), total("503")] as const;
  const inFlight = metrics.gauge(
    "promhttp_metric_handler_requests_in_flight",
    "Current number of scrapes being served.",
  );
  const render = sharedRendering(metrics);
  // etcd accepts any HTTP method here.
  addRoute(app, "/metrics", async () => {
    inFlight.inc();
    try {
      const response = await render();
      ok.inc();
      return response;
    } finally {
      inFlight.inc(-1);
    }
  });
}

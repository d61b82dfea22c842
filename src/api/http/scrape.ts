/** /metrics, including the metrics that Go's Prometheus handler reports about itself. */
import type { Metrics } from "../../lib/metrics.ts";
import { zlib } from "../../runtime/lazy-builtins.ts";
import { CompleteResponse, PreparedHead } from "../../transport/http.ts";
import { type App, addRoute } from "./routing.ts";

const contentType = { "Content-Type": "text/plain; version=0.0.4; charset=utf-8" };
const plainHead = new PreparedHead(200, contentType);
const gzipHead = new PreparedHead(200, { "Content-Encoding": "gzip", ...contentType });
/** Renderings are spaced by this interval, after a burst of as many as accumulate in `burstMs`. */
const intervalMs = 250;
const burstMs = 2_000;

/** The metrics at one time. The scrapes that share them also share their compression. */
class Rendering {
  readonly plain: CompleteResponse;
  readonly #text: Buffer;
  #compressed: Promise<CompleteResponse> | undefined;

  constructor(metrics: Metrics) {
    this.#text = Buffer.from(metrics.expose());
    this.plain = new CompleteResponse(plainHead, [this.#text]);
  }

  /** Compresses on the thread pool. */
  compressed(): Promise<CompleteResponse> {
    this.#compressed ??= new Promise((resolve) =>
      zlib().gzip(this.#text, (error, bytes) =>
        resolve(error ? this.plain : new CompleteResponse(gzipHead, [bytes])),
      ),
    );
    return this.#compressed;
  }
}

/** Whether an Accept-Encoding header lists gzip with a weight above zero (RFC 9110, section 12.5.3). */
export function acceptsGzip(header: string): boolean {
  return header.split(",").some((entry) => {
    const [coding, weight = "q=1"] = entry.split(";").map((part) => part.trim().toLowerCase());
    return coding === "gzip" && Number(weight.slice("q=".length)) > 0;
  });
}

/** The renderer of each registry, which all ports share. */
const renderers = new WeakMap<Metrics, () => Promise<Rendering>>();

/**
 * Returns a function that resolves to the current metrics. Concurrent callers share one rendering, which
 * starts after all of them have called, so a scrape never misses an earlier change.
 */
function sharedRendering(metrics: Metrics): () => Promise<Rendering> {
  let next: Promise<Rendering> | undefined;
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
      return new Rendering(metrics);
    });
    return next;
  };
  if (!renderers.has(metrics)) renderers.set(metrics, render);
  return renderers.get(metrics)!;
}

export function addScrape(app: App, metrics: Metrics): void {
  const total = (code: string) =>
    metrics.counter(
      "promhttp_metric_handler_requests_total",
      "Total number of scrapes by HTTP status code.",
      { code },
    );
  const ok = total("200");
  // Go's handler also reports these codes, which never occur here.
  total("500");
  total("503");

  const inFlight = metrics.gauge(
    "promhttp_metric_handler_requests_in_flight",
    "Current number of scrapes being served.",
  );
  const render = sharedRendering(metrics);
  // etcd accepts any HTTP method here.
  addRoute(app, "/metrics", async (request) => {
    inFlight.inc();
    try {
      const rendering = await render();
      const isCompressed = acceptsGzip(request.headers.get("accept-encoding") ?? "");
      const response = isCompressed ? await rendering.compressed() : rendering.plain;
      ok.inc();
      return response;
    } finally {
      inFlight.inc(-1);
    }
  });
}

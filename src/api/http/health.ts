/** etcd's /health, /livez and /readyz endpoints. */
import type { Context } from "hono";
import { messageOf } from "../../lib/caught.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Metrics } from "../../lib/metrics.ts";
import type { App } from "./routing.ts";
import { httpError, textResponse } from "./text-response.ts";

/** The server state that the health checks need. */
export interface HealthSource {
  /** The names of the active alarms: "NOSPACE", "CORRUPT". */
  alarms(): readonly string[];
  /**
   * Whether this member's backend is corrupt. Corruption fails only `/readyz`, because liveness probes would
   * restart a member that fails `/health`.
   */
  isCorrupt?(): boolean;
  hasLeader(): boolean;
  isLearner(): boolean;
  /** Reads a key. Rejects if the read fails or exceeds the request timeout. */
  tryRead(serializable: boolean): Promise<void>;
  /**
   * Describes a peer that serves a separate cluster, if there is one. Without this function `/readyz` has
   * only etcd's checks.
   */
  readonly splitBrain?: (() => string | undefined) | undefined;
  /**
   * An external service that the member needs. These endpoints need no credentials, so they do not report why
   * it is down.
   */
  readonly dependency?: { readonly name: string; isDown(): boolean } | undefined;
}

type Check = () => Promise<void>;

/** Adds the health endpoints to `app`. */
export function addHealth(app: App, source: HealthSource, metrics: Metrics, logger: Logger): void {
  const success = metrics.counter(
    "etcd_server_health_success",
    "The total number of successful health checks",
  );
  const failures = metrics.counter("etcd_server_health_failures", "The total number of failed health checks");

  app.get("/health", async (context) => {
    const reason = await healthReason(context, source);
    const body = JSON.stringify({ health: reason === "" ? "true" : "false", reason });
    (reason === "" ? success : failures).inc();
    if (reason === "") return textResponse(body);
    logger.warn("/health error", { output: body, "status-code": 503 });
    return httpError(`${body}\n`, 503);
  });
  rejectOtherMethods(app, "/health");

  const { dependency } = source;
  const serializableRead: Check = () => source.tryRead(true);
  addChecks(app, "livez", { serializable_read: serializableRead }, metrics);
  addChecks(
    app,
    "readyz",
    {
      data_corruption: async () => {
        if (source.alarms().includes("CORRUPT") || source.isCorrupt?.())
          throw new Error("alarm activated: CORRUPT");
      },
      serializable_read: serializableRead,
      linearizable_read: () => source.tryRead(false),
      non_learner: async () => {
        if (source.isLearner()) throw new Error("not supported for learner");
      },
      ...(source.splitBrain && {
        split_brain: async () => {
          const peer = source.splitBrain?.();
          if (peer !== undefined) throw new Error(`split brain: ${peer}`);
        },
      }),
      ...(dependency && {
        [dependency.name.replaceAll(" ", "_")]: async () => {
          if (dependency.isDown())
            throw new Error(`the ${dependency.name} is unavailable; see the server log`);
          // The dependency may confirm a linearizable read without a leader, but not a write.
          if (!source.hasLeader()) throw new Error("no leader");
        },
      }),
    },
    metrics,
  );
}

/** Returns the reason why this member is unhealthy, or an empty string if it is healthy. */
async function healthReason(context: Context, source: HealthSource): Promise<string> {
  const excluded = new Set(context.req.queries("exclude"));
  const serializable = context.req.query("serializable") === "true";
  const alarm = source.alarms().find((name) => !excluded.has(name));
  if (alarm) return `ALARM ${alarm}`;
  if (!serializable && source.splitBrain?.() !== undefined) return "SPLIT BRAIN";
  const { dependency } = source;
  const outage = () => (dependency?.isDown() ? `${dependency.name.toUpperCase()} UNAVAILABLE` : undefined);
  if (!serializable && !source.hasLeader()) return outage() ?? "RAFT NO LEADER";
  try {
    await source.tryRead(serializable);
    return "";
  } catch (error) {
    return outage() ?? `RANGE ERROR:${messageOf(error)}`;
  }
}

function addChecks(app: App, type: string, checks: Record<string, Check>, metrics: Metrics): void {
  const run = async (context: Context, names: string[]): Promise<Response> => {
    let lines = "";
    let failed = false;
    for (const name of names) {
      const error = await checks[name]!().then(() => undefined, messageOf);
      lines += error === undefined ? `[+]${name} ok\n` : `[-]${name} failed: ${error}\n`;
      failed ||= error !== undefined;
      recordCheck(metrics, type, name, error === undefined);
    }
    if (failed) return httpError(`${lines}\n`, 503);
    return httpError(context.req.query("verbose") === undefined ? "ok\n" : `${lines}ok\n`, 200);
  };
  app.get(`/${type}`, (context) => {
    const excluded = new Set(context.req.queries("exclude"));
    return run(
      context,
      Object.keys(checks).filter((name) => !excluded.has(name)),
    );
  });
  rejectOtherMethods(app, `/${type}`);
  for (const name of Object.keys(checks)) {
    app.get(`/${type}/${name}`, (context) => run(context, [name]));
    rejectOtherMethods(app, `/${type}/${name}`);
  }
}

/**
 * Creates a check's series when it first runs, as etcd does: a gauge of 0 always means that the check failed.
 */
function recordCheck(metrics: Metrics, type: string, name: string, ok: boolean): void {
  const labels = { type, name };
  metrics.gauge("etcd_server_healthcheck", "The result of each kind of healthcheck.", labels).set(ok ? 1 : 0);
  const help = "The total number of each kind of healthcheck.";
  metrics
    .counter("etcd_server_healthchecks_total", help, { ...labels, status: ok ? "success" : "error" })
    .inc();
}

/** Responds with 405 to the methods that have no handler at `path`, in the format of Go's `http.Error`. */
export function rejectOtherMethods(app: App, path: string): void {
  app.all(path, () => httpError("Method Not Allowed\n", 405, { Allow: "GET" }));
}

/** Measures the round-trip time and the clock offset to one peer. */

import type { Timer } from "../lib/clock.ts";
import type { Logger } from "../lib/logger.ts";
import { PeerCheckingError } from "../replication/raft/peer-check.ts";
import { cannotReachText } from "../replication/raft/stale-address.ts";
import { formatId } from "../state/membership/member.ts";
import { announcesCheck } from "./checking.ts";
import type { PeerContext } from "./peer-context.ts";

export const probingPath = "/raft/probing";
/** etcd's name for the Raft message connections in its log. */
const roundTripper = "ROUND_TRIPPER_RAFT_MESSAGE";
/** Interval between probe reports while the peer is healthy. */
const reportIntervalMs = 30_000;
const driftMaxMs = 1_000;
/** Weight of the latest sample in the moving average. */
const sampleWeight = 0.125;

export type ProberOptions = Omit<PeerContext, "local" | "status" | "onLost" | "onLocalRemoved">;

export class Prober {
  readonly #options: ProberOptions;
  readonly #logger: Logger;
  readonly #stopping = new AbortController();
  #timer: Timer | undefined;
  #averageMs = 0;
  #driftMs = 0;
  /** The part of the drift that the duration of the probe cannot explain. */
  #certainDriftMs = 0;
  /** Why the last probe failed, if it did. */
  #error: string | undefined;
  #nextReportMs: number;

  constructor(options: ProberOptions) {
    this.#options = options;
    this.#logger = options.logger;
    this.#nextReportMs = options.clock.monotonicMs() + options.limits.probeReportMs;
    this.#scheduleProbe(options.limits.probeIntervalMs);
  }

  stop(): void {
    this.#stopping.abort();
    this.#timer?.cancel();
    // Otherwise the clock drift alert would keep firing after the member is replaced.
    this.#options.series.clockDifferenceSeconds.set(0);
    this.#listProblems();
  }

  #scheduleProbe(delayMs: number): void {
    if (this.#stopping.signal.aborted) return;
    this.#timer = this.#options.clock.after(delayMs, () => {
      void this.#probe().then((nextDelayMs) => {
        if (!this.#stopping.signal.aborted) this.#listProblems(this.#error, this.#certainDriftMs);
        this.#report();
        this.#scheduleProbe(nextDelayMs);
      });
    });
  }

  /** Resolves to the delay before the next probe. */
  async #probe(): Promise<number> {
    const { client, picker, clock, limits, series } = this.#options;
    // A failed probe says nothing about the streams, so it does not advance the URL picker.
    const startedMs = clock.monotonicMs();
    try {
      const response = await client.request(
        picker.pick(),
        { method: "GET", path: probingPath, headers: {} },
        {
          timeoutMs: limits.probeIntervalMs,
          maxBodyBytes: limits.smallBodyBytes,
          signal: this.#stopping.signal,
        },
      );
      if (announcesCheck(response)) throw new PeerCheckingError();
      if (response.status !== 200) throw new Error(`got unexpected HTTP status code ${response.status}`);
      const remoteWallMs = readHealth(new TextDecoder().decode(response.body));

      const tripMs = clock.monotonicMs() - startedMs;
      const lastMs = this.#averageMs === 0 ? tripMs : this.#averageMs;
      this.#averageMs = (1 - sampleWeight) * lastMs + sampleWeight * tripMs;

      this.#driftMs = clock.wallMs() - remoteWallMs - this.#averageMs / 2;
      // The peer may have read its clock at any time during the round trip, so that much drift is not
      // certain.
      this.#certainDriftMs = Math.abs(clock.wallMs() - remoteWallMs - tripMs / 2) - tripMs / 2;
      series.clockDifferenceSeconds.set(this.#driftMs / 1000);

      this.#error = undefined;
      if (response.headers.has("keep-alive")) return limits.keepAliveProbeIntervalMs;
    } catch (error) {
      this.#error = (error as Error).message;
    }
    return limits.probeIntervalMs;
  }

  #listProblems(error?: string, driftMs = 0): void {
    const { problems } = this.#logger;
    if (problems === undefined) return;

    const { peerId } = this.#options;
    const subject = formatId(peerId);
    problems.set({ kind: "peer", subject, text: error && `${cannotReachText(peerId)}: ${error}` });

    const drift = `its clock differs by ${Math.round(driftMs / 1000)} s from that of member ${subject}`;
    problems.set({ kind: "clock", subject, text: driftMs > driftMaxMs ? drift : undefined });
  }

  #report(): void {
    const { clock, series, peerId, limits } = this.#options;
    const nowMs = clock.monotonicMs();
    if (this.#stopping.signal.aborted || nowMs < this.#nextReportMs) return;
    const fields = {
      "round-tripper-name": roundTripper,
      "remote-peer-id": formatId(peerId),
      rtt: `${this.#averageMs.toFixed(3)}ms`,
    };
    if (this.#error !== undefined) {
      this.#logger.warn("prober detected unhealthy status", { ...fields, error: this.#error });
    }
    if (Math.abs(this.#driftMs) > driftMaxMs) {
      const drift = { "clock-drift": `${this.#driftMs.toFixed(3)}ms` };
      this.#logger.warn("prober found high clock drift", { ...fields, ...drift });
    }
    series.roundTripSeconds.observe(this.#averageMs / 1000);
    this.#nextReportMs = nowMs + (this.#error === undefined ? reportIntervalMs : limits.probeReportMs);
  }
}

/** Parses a probe response and returns the peer's time in Unix milliseconds. */
function readHealth(text: string): number {
  const health: unknown = JSON.parse(text);
  if (typeof health !== "object" || health === null) throw new Error("malformed probe response");
  const { OK, Now } = health as { OK?: unknown; Now?: unknown };
  if (OK !== true || typeof Now !== "string") throw new Error("malformed probe response");
  // Go writes nanoseconds; JavaScript reads milliseconds.
  const wallMs = Date.parse(Now.replace(/(\.\d{3})\d+/, "$1"));
  if (Number.isNaN(wallMs)) throw new Error("malformed probe response");
  return wallMs;
}

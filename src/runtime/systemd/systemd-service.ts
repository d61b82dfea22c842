/**
 * Owns all notifications to systemd: readiness, the status text and the watchdog.
 *
 * As in etcd, `READY=1` means that the process serves clients. But the boot and package upgrades wait for it,
 * and a quorum may never come. A unit can therefore limit that wait with `ETCLITE_READY_TIMEOUT`.
 * @see sd_notify(3), and sd_watchdog_enabled(3) for the variables.
 */

import { messageOf } from "../../lib/caught.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import { parseGoDuration } from "../../lib/go-duration.ts";
import type { Logger } from "../../lib/logger.ts";
import type { ServiceStatus, WorkText } from "../../lib/service-status.ts";
import { systemClock } from "../system-clock.ts";
import { notifySocketOf, notifySystemd } from "./notify-systemd.ts";

/** The interval of the timer until readiness is reported, and after a failed notification. */
const shortTickMs = 1_000;
/** With four notifications per watchdog period, the event loop may be blocked for three quarters of it. */
const ticksPerPeriod = 4;
/**
 * How far a notification extends the start timeout of a unit without a watchdog: systemd's default timeout.
 */
const defaultExtensionMs = 90_000;

export interface ServiceOptions {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly pid: number;
  readonly clock: Pick<Clock, "after">;
  /** Sends one datagram of `NAME=value` lines. */
  readonly send: (message: string) => Promise<unknown>;
  readonly logger: Logger;
}

/** Returns undefined unless systemd expects notifications from this process. */
export function openSystemdService(logger: Logger): SystemdService | undefined {
  if (notifySocketOf(process.env) === undefined) return undefined;

  // As for other daemons, hooks send SIGHUP to request a reload. Certificates are reloaded without it, and
  // there is no terminal to lose.
  process.on("SIGHUP", () => logger.info("ignoring SIGHUP; restart the service to apply new settings"));
  const { env, pid } = process;
  return new SystemdService({ env, pid, clock: systemClock, send: notifySystemd, logger });
}

/** Each notification has the complete state, so the next one replaces one that was lost. */
export class SystemdService implements ServiceStatus {
  readonly #options: ServiceOptions;
  /** Infinity without a watchdog. */
  readonly #watchdogMs: number;
  /** Infinity if only a process that serves is ready. */
  readonly #readyTimeoutMs: number;
  #phase: "starting" | "ready" | "stopping" = "starting";
  /** Undefined while the process serves. */
  #activity: string | undefined = "starting";
  #problem: string | undefined;
  /** The text of the step in `working`. */
  #work: WorkText | undefined;
  /** Counted in ticks, so that the time for which a slow disk blocks the event loop is left out. */
  #waitedMs = 0;
  #timer: Timer | undefined;
  #lastSend: Promise<void> = Promise.resolve();
  #hasFailed = false;

  constructor(options: ServiceOptions) {
    this.#options = options;
    this.#watchdogMs = watchdogMsOf(options);
    this.#readyTimeoutMs = readyTimeoutMsOf(options);
    this.#notify();
    this.#schedule();
  }

  waiting(text: string): void {
    if (text === this.#activity) return;
    this.#activity = text;
    this.#notify();
  }

  async working<T>(text: WorkText, step: () => Promise<T>): Promise<T> {
    // Most steps take milliseconds, so the next tick reports the text.
    const outer = this.#work;
    this.#work = text;
    try {
      return await step();
    } finally {
      this.#work = outer;
    }
  }

  halted(text: string): void {
    this.#activity = text;
    this.#becomeReady();
  }

  problem(text: string | undefined): void {
    if (text === this.#problem) return;
    this.#problem = text;
    if (this.#activity === undefined) this.#notify();
  }

  /** The process serves clients, for the first time or again. */
  serving(): void {
    this.#activity = undefined;
    this.#problem = undefined;
    this.#becomeReady();
  }

  /** The process will exit. */
  stopping(): void {
    if (this.#phase === "stopping") return;
    this.#phase = "stopping";
    this.#activity = "stopping";
    this.#notify();
  }

  #becomeReady(): void {
    if (this.#phase === "stopping") return;
    this.#phase = "ready";
    this.#notify();
  }

  #schedule(): void {
    const isUrgent = this.#phase === "starting" || this.#hasFailed;
    const watchdogTickMs = this.#watchdogMs / ticksPerPeriod;
    const delayMs = isUrgent ? Math.min(watchdogTickMs, shortTickMs) : watchdogTickMs;

    this.#timer?.cancel();
    if (delayMs !== Infinity) this.#timer = this.#options.clock.after(delayMs, () => this.#tick(delayMs));
  }

  #tick(elapsedMs: number): void {
    if (this.#phase === "starting" && this.#work === undefined) this.#waitedMs += elapsedMs;

    if (this.#phase === "starting" && this.#waitedMs >= this.#readyTimeoutMs) {
      this.#phase = "ready";
      this.#options.logger.warn("reporting readiness to systemd although this member does not serve yet", {
        status: this.#activity,
      });
    }

    this.#notify();
    this.#schedule();
  }

  #message(): string {
    const serving = this.#problem === undefined ? "serving" : `running; problem: ${this.#problem}`;
    const work = typeof this.#work === "function" ? this.#work() : this.#work;
    const text = work ?? this.#activity ?? serving;
    const lines = [`STATUS=${text.replaceAll("\n", " ")}`];
    if (this.#phase === "ready") lines.push("READY=1");
    if (this.#phase === "stopping") lines.push("STOPPING=1");
    if (this.#watchdogMs !== Infinity) lines.push("WATCHDOG=1");

    // The start timeout then ends only a frozen process. But a unit that relies on it to end a wait for peers
    // must keep it.
    const isStartFinite = this.#work !== undefined || this.#readyTimeoutMs !== Infinity;
    if (this.#phase === "starting" && isStartFinite) {
      const extensionMs = this.#watchdogMs === Infinity ? defaultExtensionMs : this.#watchdogMs;
      lines.push(`EXTEND_TIMEOUT_USEC=${Math.round(1000 * extensionMs)}`);
    }
    return lines.join("\n");
  }

  /** Sends in order, because on Node each notification is a process. */
  #notify(): void {
    const message = this.#message();
    this.#lastSend = this.#lastSend.then(() => this.#send(message));
  }

  async #send(message: string): Promise<void> {
    try {
      await this.#options.send(message);
      this.#hasFailed = false;
    } catch (error) {
      if (this.#hasFailed) return;
      this.#hasFailed = true;
      this.#options.logger.warn("failed to notify systemd", { error: messageOf(error) });
      this.#schedule();
    }
  }
}

function watchdogMsOf({ env, pid }: ServiceOptions): number {
  const isForThisProcess = Number(env["WATCHDOG_PID"] ?? pid) === pid;
  const periodMs = Number(env["WATCHDOG_USEC"]) / 1000;
  return isForThisProcess && periodMs > 0 ? periodMs : Infinity;
}

function readyTimeoutMsOf({ env, logger }: ServiceOptions): number {
  const text = env["ETCLITE_READY_TIMEOUT"] ?? "";
  if (text === "") return Infinity;
  try {
    return parseGoDuration(text);
  } catch (error) {
    logger.warn("ignoring ETCLITE_READY_TIMEOUT: expected a duration such as 20s", {
      error: messageOf(error),
    });
    return Infinity;
  }
}

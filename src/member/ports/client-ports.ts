/** The client listeners, which close while the member is absent and then reopen on the same ports. */

import { messageOf } from "../../lib/caught.ts";
import type { Timer } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { type AbsenceReason, absenceFault } from "../../server/members/absence.ts";
import { parseListenUrl } from "../../transport/listen/listen-url.ts";
import type { Listener } from "../../transport/listen/listener.ts";
import type { ListenSettings, RpcServer } from "../../transport/rpc-server.ts";
import { shutdownGraceMs } from "../shutdown.ts";

const bindRetryMs = 1000;

interface ListenerGroup {
  readonly server: Pick<RpcServer, "listenAll" | "shutdown">;
  /** Port 0 is replaced with the port that was bound. */
  urls: readonly string[];
  /** Names the traffic in the log. */
  readonly what: string;
}

export interface ClientPortsOptions {
  readonly groups: readonly ListenerGroup[];
  readonly settings: ListenSettings;
  readonly logger: Logger;
}

export class ClientPorts {
  /** The bound TCP ports of the first group, in order. Unix sockets are omitted. */
  numbers: readonly number[] = [];
  isOpen = false;
  readonly #options: ClientPortsOptions;
  #absence: AbsenceReason | undefined;
  #isStopped = false;
  /** Ports are opened and closed one step at a time. Never rejects. */
  #lastStep = Promise.resolve();
  #retry: Timer | undefined;
  #bindError: string | undefined;

  constructor(options: ClientPortsOptions) {
    this.#options = options;
  }

  /** Rejects with the system error if a port cannot be bound. Other ports may then be open. */
  async open(): Promise<void> {
    const { groups, settings, logger } = this.#options;
    const opened: Listener[][] = [];
    for (const group of groups) opened.push(await group.server.listenAll(group.urls, settings));

    for (const [at, group] of groups.entries()) {
      group.urls = withBoundPorts(group.urls, opened[at]!);
      announce(logger, group.what, opened[at]!);
    }
    this.numbers = opened[0]!.flatMap(({ port }) => port ?? []);
    this.isOpen = true;
  }

  /**
   * Closes the ports as a graceful stop does, or reopens them if `absence` is undefined. A port that is in
   * use is tried again.
   */
  setAbsence(absence: AbsenceReason | undefined): void {
    if (absence === this.#absence) return;
    this.#absence = absence;

    if (absence !== undefined) {
      const { text, remedy } = absenceFault(absence);
      this.#options.logger.warn(`this member ${text}`, { remedy });
    }
    this.#schedule();
  }

  /** Closes the ports for good, and gives in-flight requests `graceMs` to complete. */
  async stop(graceMs: number): Promise<void> {
    this.#isStopped = true;
    await this.#lastStep;
    this.#retry?.cancel();
    await this.#close(graceMs);
  }

  #schedule(): void {
    this.#lastStep = this.#lastStep.then(() => this.#step());
  }

  async #step(): Promise<void> {
    this.#retry?.cancel();
    const mustBeOpen = this.#absence === undefined;
    if (this.#isStopped || mustBeOpen === this.isOpen) return;
    if (!mustBeOpen) return this.#close(shutdownGraceMs);

    try {
      await this.open();
      this.#reportBindError(undefined);
    } catch (error) {
      await this.#close(0);
      this.#reportBindError(messageOf(error));
      this.#retry = systemClock.after(bindRetryMs, () => this.#schedule());
    }
  }

  async #close(graceMs: number): Promise<void> {
    this.isOpen = false;
    await Promise.all(this.#options.groups.map(({ server }) => server.shutdown(graceMs)));
  }

  #reportBindError(error: string | undefined): void {
    if (error === this.#bindError) return;
    this.#bindError = error;

    const { logger } = this.#options;
    const text = error && `cannot reopen its client ports: ${error}`;
    logger.problems?.set({ kind: "absent", subject: "bind", text });
    if (error !== undefined) logger.error("failed to reopen the client ports; retrying", { error });
  }
}

/** `listeners` has one element for each distinct address in `urls`. */
function withBoundPorts(urls: readonly string[], listeners: readonly Listener[]): string[] {
  const byAddress = [...Map.groupBy(urls, (url) => parseListenUrl(url).key).values()];
  return byAddress.flatMap((shared, at) => {
    const { port = 0 } = listeners[at]!;
    return shared.map((url) => url.replace(/:0$/, `:${port}`));
  });
}

/** Logs the bound addresses, as etcd does. This reveals the actual port when port 0 was configured. */
export function announce(logger: Logger, what: string, listeners: readonly Listener[]): void {
  for (const { address, serves } of listeners) {
    if (serves.plain) {
      logger.info(`serving ${what} traffic insecurely; this is strongly discouraged!`, { address });
    }
    if (serves.secure) logger.info(`serving ${what} traffic securely`, { address });
  }
}

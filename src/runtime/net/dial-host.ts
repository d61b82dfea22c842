/**
 * Connects to a host that may have several addresses, of which some may be unreachable (Happy Eyeballs, RFC
 * 8305).
 */
import { isIP, type Socket } from "node:net";
import { abortable } from "../../lib/aborted.ts";
import type { Clock } from "../../lib/clock.ts";
import { IoAwareTimer } from "../../lib/io-aware-timer.ts";
import { waitAtMost } from "../../lib/wait-at-most.ts";
import { systemClock } from "../system-clock.ts";

export interface Dialer {
  /** Starts a connection to one IP address. */
  open(address: string): Socket;
  /** The event that the socket emits when it is usable. Default: "connect". */
  readonly readyEvent?: string;
  /** Ends the lookup and all attempts. It has no effect on the socket that is returned. */
  readonly signal: AbortSignal;
}

/** The head start of an address over the next one. The same as Go's. */
const fallbackDelayMs = 300;

/**
 * Resolves `host` and returns the first connection that one of its addresses accepts.
 * @throws LookupError, the error of the first address if all fail, or the signal's reason.
 */
export async function dialHost(host: string, dialer: Dialer): Promise<Socket> {
  const { open, readyEvent, signal } = dialer;
  signal.throwIfAborted();
  if (isIP(host) !== 0) return whenReady(open(host), signal, readyEvent);

  // Most commands connect to an IP address, and need not load the resolver.
  const { lookupHost } = await import("../dns/lookup-host.ts");
  const found = await abortable(lookupHost(host), signal);
  const addresses = found.map(({ address }) => address);
  return dialAddresses(addresses, dialer);
}

/**
 * Dials each address when the previous one has failed or had its head start. A slow attempt continues, and
 * can still win.
 */
export async function dialAddresses(addresses: readonly string[], dialer: Dialer): Promise<Socket> {
  const { open, readyEvent, signal } = dialer;
  const race = new AbortController();
  const endRace = (): void => race.abort();
  const attempt = async (address: string): Promise<Socket> => {
    const socket = await whenReady(open(address), race.signal, readyEvent);
    const hasLost = race.signal.aborted;
    endRace();
    if (!hasLost) return socket;

    socket.destroy();
    throw race.signal.reason;
  };

  signal.throwIfAborted();
  signal.addEventListener("abort", endRace);
  try {
    const attempts: Promise<Socket>[] = [];
    for (const address of addresses) {
      if (race.signal.aborted) break;

      const latest = attempt(address);
      attempts.push(latest);
      // The success of an earlier attempt also ends this one.
      await waitAtMost(systemClock, fallbackDelayMs, Promise.allSettled([latest]));
    }
    return await Promise.any(attempts);
  } catch (error) {
    throw signal.aborted ? signal.reason : (error as AggregateError).errors[0];
  } finally {
    signal.removeEventListener("abort", endRace);
  }
}

/**
 * Resolves with `socket` when it emits `event`. A later error is available as `socket.errored`.
 * @throws the socket's error, "EOF" if it closes, or the signal's reason. The socket is then destroyed.
 */
export function whenReady<S extends Socket>(socket: S, signal: AbortSignal, event = "connect"): Promise<S> {
  return new Promise((resolve, reject) => {
    const cleanUp = (): void => {
      signal.removeEventListener("abort", onAbort);
      socket.removeListener("error", fail);
      socket.removeListener("close", onClose);
      socket.removeListener(event, onReady);
    };
    const fail = (error: unknown): void => {
      cleanUp();
      socket.destroy();
      reject(error);
    };
    const onClose = (): void => fail(new Error("EOF"));
    const onAbort = (): void => fail(signal.reason);
    const onReady = (): void => {
      cleanUp();
      resolve(socket);
    };

    // A socket can emit errors while it is destroyed, and before the caller has added its own listener.
    socket.on("error", () => {});
    socket.once("error", fail);
    socket.once("close", onClose);
    socket.once(event, onReady);
    signal.addEventListener("abort", onAbort);
    if (signal.aborted) onAbort();
  });
}

export interface DialLimits {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Default: the system's. */
  readonly clock?: Pick<Clock, "after">;
}

/**
 * Runs `dial` with a signal whose reason is Go's error: "i/o timeout" after the timeout, or "operation was
 * canceled".
 */
export async function withDialLimits<T>(
  { timeoutMs, signal, clock }: DialLimits,
  dial: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const limit = new AbortController();
  const cancel = (): void => limit.abort(new Error("operation was canceled"));
  const expire = (): void => limit.abort(new Error("i/o timeout"));

  const timer = clock?.after(timeoutMs, expire) ?? new IoAwareTimer(timeoutMs, expire);
  signal?.addEventListener("abort", cancel);
  if (signal?.aborted) cancel();

  try {
    return await dial(limit.signal);
  } finally {
    timer.cancel();
    signal?.removeEventListener("abort", cancel);
  }
}

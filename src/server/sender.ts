/** The call on whose behalf a request waits. */
export interface Sender {
  /** `/package.Service/Method`. */
  readonly path: string;
  readonly peer: {
    /** Absent for an in-process caller, like `sendBudget`. */
    readonly account?: { waitingRequests: number } | undefined;
    readonly sendBudget?: { readonly pendingBytes: number; readonly serverPendingBytes: number } | undefined;
  };
  readonly cancelled: boolean;
  /** Runs `callback` once when the call is cancelled, or immediately if it already is. */
  onCancel(callback: () => void): void;
}

/**
 * Counts a request that starts or stops waiting for the server. Meanwhile, its connection's messages keep
 * their reservations, so flow control blocks further senders. The wait must have a time limit.
 */
export function countWaiting({ peer: { account } }: Pick<Sender, "peer">, change: 1 | -1): void {
  if (account !== undefined) account.waitingRequests += change;
}

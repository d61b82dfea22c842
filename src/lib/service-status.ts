/** Describes a step. A function is called for each report, so that it can include the progress. */
export type WorkText = string | (() => string);

/**
 * What a process reports to its service manager, for `systemctl status`. The logger carries it to the
 * components. Every local user can read the texts, so they must have no secret, key or value.
 */
export interface ServiceStatus {
  /** Describes what the member does or waits for while it does not serve, such as "waiting for a quorum". */
  waiting(text: string): void;
  /**
   * Runs a step that depends only on this host, and so always ends. Its duration does not count as waiting.
   */
  working<T>(text: WorkText, step: () => Promise<T>): Promise<T>;
  /** The member does not serve until an operator acts, so nothing should wait for it. */
  halted(text: string): void;
  /** Sets the most serious problem of a member that serves, or clears it. */
  problem(text: string | undefined): void;
}

/** Runs `step` through `ServiceStatus.working`, if there is a service manager. */
export function whileWorking<T>(
  { status }: { readonly status?: ServiceStatus | undefined },
  text: WorkText,
  step: () => Promise<T>,
): Promise<T> {
  return status === undefined ? step() : status.working(text, step);
}

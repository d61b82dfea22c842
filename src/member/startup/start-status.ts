/** What the service manager shows between the opening of a member's ports and its readiness. */

import type { Problems } from "../../lib/problems.ts";
import type { ServiceStatus } from "../../lib/service-status.ts";
import type { Availability } from "../../server/availability.ts";
import { absenceFault } from "../../server/members/absence.ts";

export interface StartStatusOptions {
  readonly availability: Pick<Availability, "absence" | "startWait" | "watch">;
  readonly problems: Pick<Problems, "list">;
  readonly status: Pick<ServiceStatus, "waiting"> | undefined;
  /** What an ordinary start waits for, such as "waiting for a quorum". */
  readonly text: string;
}

/**
 * Runs `start`, and reports what it waits for. A member that closes its client ports has found a serving
 * cluster, and with a full disk its start may never end, so the reason for its absence replaces `text`.
 */
export async function withStartStatus(
  { availability, problems, status, text }: StartStatusOptions,
  start: () => Promise<void>,
): Promise<void> {
  let isStarting = true;
  let reported: string | undefined;
  const report = () => {
    const { absence, startWait = text } = availability;
    const current = absence === undefined ? startWait : absenceFault(absence).text;
    // Repeating a text would replace one that another component has reported since.
    if (!isStarting || current === reported) return;

    // The recovery loop has reported that wait, and its remedy.
    const isStale = problems.list().some(({ kind }) => kind === "stale-data");
    if (isStale && absence === undefined) return;

    reported = current;
    status?.waiting(current);
  };

  availability.watch(report);
  report();
  try {
    await start();
  } finally {
    isStarting = false;
  }
}

/** Parses user-supplied timestamps and relative times. */
import { parseGoDuration } from "./go-duration.ts";

/** Describes the formats that `parseTime` accepts, for error messages. */
export const timeFormatHint = "a timestamp such as 2026-01-31T12:00:00Z, or an age such as 10m";

const dateAndTime = /^\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)?)?$/;

/**
 * Parses a timestamp, or a duration before `nowMs`, into Unix milliseconds. A timestamp without a zone is
 * local time. Returns undefined for invalid input.
 */
export function parseTime(text: string, nowMs: number): number | undefined {
  if (!dateAndTime.test(text)) {
    const agoMs = durationMs(text);
    return agoMs === undefined ? undefined : Math.floor(nowMs - agoMs);
  }
  // Date would parse a bare date as UTC.
  const timeMs = new Date(/[T ]/.test(text) ? text.replace(" ", "T") : `${text}T00:00`).getTime();
  return Number.isNaN(timeMs) ? undefined : timeMs;
}

function durationMs(text: string): number | undefined {
  try {
    const ms = parseGoDuration(text);
    return ms >= 0 ? ms : undefined;
  } catch {
    return undefined;
  }
}

/** Human-readable times and durations. */
import type { RevisionTime } from "../codec/gen/plain.ts";

/** Formats a duration in a single unit. */
export function humanSeconds(seconds: number): string {
  if (seconds < 120) return `${Math.ceil(seconds)} s`;
  if (seconds < 7_200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.round(seconds / 3_600)} h` : `${Math.round(seconds / 86_400)} days`;
}

const pad = (number: number): string => String(number).padStart(2, "0");

/** Formats a local time as `2026-01-31 12:00:00`. */
export function dateAndTime(ms: number): string {
  const date = new Date(ms);
  const time = `${pad(date.getHours())}:${pad(date.getMinutes())}:${pad(date.getSeconds())}`;
  return `${date.getFullYear()}-${pad(date.getMonth() + 1)}-${pad(date.getDate())} ${time}`;
}

/** Formats the time of day, with the date unless it is today. */
export function clockTime(ms: number, now = Date.now()): string {
  const text = dateAndTime(ms);
  const isToday = new Date(ms).toDateString() === new Date(now).toDateString();
  return isToday ? text.split(" ")[1]! : text;
}

/**
 * Formats a revision's timestamp. A member that was offline when the revision was made knows only an upper
 * bound.
 */
export function timeText(time: RevisionTime | undefined): string {
  if (!time?.time_ms) return "";
  return `${time.is_uncertain ? "before " : ""}${clockTime(Number(time.time_ms))}`;
}

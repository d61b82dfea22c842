/** Human-readable times and durations. */
import type { RevisionTime } from "../codec/gen/plain.ts";

/** Formats a duration. A few hours or days get a second unit, because rounding would change them a lot. */
export function humanSeconds(seconds: number): string {
  if (seconds < 120) return `${Math.ceil(seconds)} s`;

  const minutes = Math.round(seconds / 60);
  if (minutes < 120) return `${minutes} min`;
  if (minutes < 600) return withRest(`${Math.floor(minutes / 60)} h`, minutes % 60, "min");

  const hours = Math.round(minutes / 60);
  if (hours < 48) return `${hours} h`;
  if (hours < 240) return withRest(`${Math.floor(hours / 24)} days`, hours % 24, "h");
  return `${Math.round(hours / 24)} days`;
}

const withRest = (text: string, rest: number, unit: string): string =>
  rest === 0 ? text : `${text} ${rest} ${unit}`;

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

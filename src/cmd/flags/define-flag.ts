/** Constructors for flags. `value` is the default. */
import type { Flag } from "./flags.ts";

export const bool = (name: string, usage: string, value = false): Flag => ({
  name,
  kind: "bool",
  default: value,
  usage,
});
export const int = (name: string, usage: string, value = 0n): Flag => ({
  name,
  kind: "int",
  default: value,
  usage,
});
export const text = (name: string, usage: string, value = "", choices?: readonly string[]): Flag => ({
  name,
  kind: "string",
  default: value,
  usage,
  ...(choices === undefined ? {} : { choices }),
});
export const duration = (name: string, usage: string, valueMs = 0): Flag => ({
  name,
  kind: "duration",
  default: valueMs,
  usage,
});

/** Each occurrence adds one item, which may contain commas. */
export const repeatable = (name: string, usage: string): Flag => ({
  name,
  kind: "strings",
  default: [],
  keepsCommas: true,
  usage: `${usage} (repeatable)`,
});

/** The path of a file or directory that the command may create. */
export const newPath = (name: string, usage: string): Flag => ({ ...text(name, usage), isNewPath: true });

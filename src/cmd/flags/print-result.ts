/** Prints the result of a command in the format that `--write-out` selects. */
import { printableJson, printableLines } from "../../lib/printable.ts";
import type { CommandCall } from "./command.ts";

/** Prints `result` as one line for `-w json`, and otherwise `lines`. */
export function printResult({ flags, output }: CommandCall, result: object, lines: readonly string[]): void {
  const isJson = flags.string("write-out") === "json";
  output.out(isJson ? `${printableJson(JSON.stringify(result))}\n` : printableLines(lines));
}

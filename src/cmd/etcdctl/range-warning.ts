/** The warning and pause before a range deletion. */
import { setTimeout as delay } from "node:timers/promises";
import type { CtlIo } from "./io.ts";
import { goQuoteBytes } from "./print/go-bytes.ts";
import { bytesOf } from "./words.ts";

const pauseMs = 2_000;

export async function warnOfRange(io: CtlIo, from: string, to: string): Promise<void> {
  io.err(
    `Warning: Keys between ${goQuoteBytes(bytesOf(from))} and ${goQuoteBytes(bytesOf(to))} will be deleted. Please interrupt the command within next 2 seconds to cancel. You can provide \`--range\` flag to avoid the delay.\n`,
  );
  await delay(pauseMs);
}

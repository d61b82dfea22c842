import { systemClock } from "../../lib/runtime/system-clock.ts";
import type { Steps } from "../../lib/steps.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";

/**
 * Setting this header to `no` makes nginx forward each response chunk immediately instead of buffering it.
 */
export const bufferingHeader = "X-Accel-Buffering";

/** Resolves in the next event-loop iteration if the time budget of this one is used up. */
export function yieldIfOverBudget(): Promise<void> | undefined {
  return systemClock.iterationBudget.isOver() ? new Promise<void>(systemClock.nextIteration) : undefined;
}

/** Runs `steps` to completion within the time budget of each event-loop iteration. */
export async function runSteps<T>(steps: Steps<T>): Promise<T> {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
    await yieldIfOverBudget();
  }
}

/**
 * Creates a pull-based response body. `next` is called only when the reader has consumed the previous chunk,
 * so a slow reader costs no memory; it returns undefined at the end. `cancel` is called if the reader
 * cancels.
 */
export function streamOf(
  next: () => Promise<string | Uint8Array | undefined>,
  cancel: () => void,
): ReadableStream<Uint8Array> {
  return new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        // Otherwise a source that is always ready would starve the event loop.
        await yieldIfOverBudget();
        const chunk = await next();
        if (chunk === undefined) controller.close();
        else controller.enqueue(typeof chunk === "string" ? encodeUtf8(chunk) : chunk);
      },
      cancel,
    },
    { highWaterMark: 0 },
  );
}

/** Concatenates the chunks of `source`, yielding to the event loop whenever its budget is spent. */
export async function joinChunks(source: Iterable<Uint8Array>): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for (const chunk of source) {
    length += chunk.length;
    chunks.push(chunk);
    await yieldIfOverBudget();
  }
  const joined = Buffer.allocUnsafeSlow(length);
  for (let chunk = chunks.pop(); chunk !== undefined; chunk = chunks.pop()) {
    length -= chunk.length;
    joined.set(chunk, length);
    await yieldIfOverBudget();
  }
  return joined;
}

/** The JSON of a larger response message is generated twice, to measure and to send it, rather than held in memory. */
const heldJsonBytesMax = 1024 * 1024;

export interface Measured {
  readonly length: number;
  readonly parts: Iterable<Uint8Array>;
}

/** Returns the output of `generate` with its total length, within the time budget of each event-loop iteration. */
export async function measure(generate: () => Iterable<Uint8Array>): Promise<Measured> {
  let held: Uint8Array[] | undefined = [];
  let length = 0;
  for (const part of generate()) {
    if (length > 0) await yieldIfOverBudget();
    length += part.length;
    if (length > heldJsonBytesMax) held = undefined;
    held?.push(part);
  }
  return { length, parts: held ?? generate() };
}

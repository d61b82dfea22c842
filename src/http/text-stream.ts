import type { Steps } from "../lib/steps.ts";
import { systemClock } from "../runtime/system-clock.ts";

const encoder = new TextEncoder();

/** With `no`, nginx passes each part of an answer on as it comes, not when it has many. */
export const bufferingField = "X-Accel-Buffering";

/** Resolves in the next event-loop iteration if the time budget of this one is used up. */
export function yieldIfOverBudget(): Promise<void> | undefined {
  return systemClock.turnBudget.isOver() ? new Promise<void>(systemClock.nextTurn) : undefined;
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
 * A response body of pieces of text. `next` is asked for one when the reader has taken the last, so a slow reader costs
 * no memory; undefined is the end. `cancel` is told that the reader wants no more.
 */
export function streamOf(
  next: () => Promise<string | Uint8Array | undefined>,
  cancel: () => void,
): ReadableStream<Uint8Array> {
  return new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        // A source that never waits would never let go of the event loop.
        await yieldIfOverBudget();
        const piece = await next();
        if (piece === undefined) controller.close();
        else controller.enqueue(typeof piece === "string" ? encoder.encode(piece) : piece);
      },
      cancel,
    },
    { highWaterMark: 0 },
  );
}

/** Encodes and concatenates `texts` as UTF-8, yielding to the event loop whenever its budget is spent. */
export async function encodeJoined(texts: Iterable<string>): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for (const text of texts) {
    const chunk = encoder.encode(text);
    length += chunk.length;
    if (chunks.push(chunk) > 1) await yieldIfOverBudget();
  }
  if (chunks.length === 1) return chunks[0]!;
  const joined = Buffer.allocUnsafeSlow(length);
  for (let chunk = chunks.pop(); chunk !== undefined; chunk = chunks.pop()) {
    length -= chunk.length;
    joined.set(chunk, length);
    await yieldIfOverBudget();
  }
  return joined;
}

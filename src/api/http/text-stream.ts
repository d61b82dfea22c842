import type { DiskSteps } from "../../lib/steps.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { systemClock } from "../../runtime/system-clock.ts";

/**
 * The headers that make intermediaries forward each chunk of a response at once. nginx obeys the first, and
 * compression middleware, such as Hono's, the second.
 */
export const unbufferedHeaders = { "X-Accel-Buffering": "no", "Cache-Control": "no-transform" };

/** Waiting conversions get this much of an iteration whose budget other work has used up. */
const sliceMsMin = 1;
/** One entry per HTTP exchange and direction at most, so admission limits its length. */
const waiting: (() => void)[] = [];
let isResuming = false;

/** Whether a short conversion may run now, without `yieldIfOverBudget`. */
export const isWithinBudget = (): boolean => !systemClock.iterationBudget.isOver();

/**
 * Resolves when the caller may do one step of work. Callers resume one at a time and in order, so that
 * together they stay within the time budget of each event-loop iteration, however many there are.
 */
export function yieldIfOverBudget(): Promise<void> {
  if (!isResuming) void resumeWaiting();
  return new Promise((resolve) => waiting.push(resolve));
}

async function resumeWaiting(): Promise<void> {
  isResuming = true;
  await undefined;

  let sliceEndMs = 0;
  while (waiting.length > 0) {
    for (const resume of waiting.splice(0)) {
      if (!isWithinBudget() && systemClock.monotonicMs() >= sliceEndMs) {
        await new Promise<void>(systemClock.nextIteration);
        sliceEndMs = systemClock.monotonicMs() + sliceMsMin;
      }
      resume();
      // The caller's step runs before this loop continues.
      await undefined;
    }
  }
  isResuming = false;
}

/** Runs one step of work, at once if the time budget allows it. */
export function runStep<T>(step: () => T): T | Promise<T> {
  return isWithinBudget() ? step() : yieldIfOverBudget().then(step);
}

/** Runs `steps` to completion within the time budget of each event-loop iteration. */
export async function runSteps<T>(steps: DiskSteps<T>): Promise<T> {
  for (;;) {
    await yieldIfOverBudget();
    const step = steps.next();
    if (step.done) return step.value;
    if (step.value !== undefined) await step.value;
  }
}

/**
 * Creates a pull-based response body. `next` is called only when the reader has consumed the previous chunk,
 * so a slow reader costs no memory; it returns undefined at the end, and an empty chunk for a pause. `cancel`
 * is called if the reader cancels.
 */
export function streamOf(
  next: () => Promise<string | Uint8Array | undefined>,
  cancel: () => void,
): ReadableStream<Uint8Array> {
  return new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        let chunk: string | Uint8Array | undefined;
        do {
          // Otherwise a source that is always ready would starve the event loop.
          await yieldIfOverBudget();
          chunk = await next();
        } while (chunk?.length === 0);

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
  await yieldIfOverBudget();
  for (const chunk of source) {
    length += chunk.length;
    chunks.push(chunk);
    await yieldIfOverBudget();
  }

  // Copying from the end releases each chunk as soon as it has been copied.
  const joined = Buffer.allocUnsafeSlow(length);
  for (let chunk = chunks.pop(); chunk !== undefined; chunk = chunks.pop()) {
    length -= chunk.length;
    joined.set(chunk, length);
    await yieldIfOverBudget();
  }
  return joined;
}

/**
 * The JSON of a larger response message is generated twice, to measure and to send it, rather than held in
 * memory.
 */
const heldJsonBytesMax = 1024 * 1024;
/**
 * The same applies while all running measurements together hold this much. They grow after their admission.
 */
const measuringBytesMax = 2 * heldJsonBytesMax;
let measuringBytes = 0;

export interface Measured {
  readonly length: number;
  readonly parts: Iterable<Uint8Array>;
}

/**
 * Returns the output of `generate` with its total length, within the time budget of each event-loop
 * iteration.
 */
export async function measure(generate: () => Iterable<Uint8Array>): Promise<Measured> {
  let held: Uint8Array[] | undefined = [];
  let heldBytes = 0;
  let length = 0;
  try {
    for (const part of generate()) {
      if (length > 0 || part.length === 0) await yieldIfOverBudget();
      length += part.length;
      if (length > heldJsonBytesMax || measuringBytes > measuringBytesMax) held = undefined;
      held?.push(part);

      const addedBytes = held === undefined ? -heldBytes : part.length;
      heldBytes += addedBytes;
      measuringBytes += addedBytes;
    }
  } finally {
    measuringBytes -= heldBytes;
  }
  return { length, parts: held ?? generate() };
}

/**
 * Converts the large messages of streams. One event can go to thousands of watchers, so equal messages share
 * their JSON, and few others are under construction at once.
 */
import { WorkSlots } from "../../../server/work-slots.ts";
import type { MessageParts } from "../../../transport/local/local-call.ts";
import { joinChunks, type Measured } from "../text-stream.ts";

/** A message of up to this size is converted for each stream. */
export const unsharedBytesMax = 4 * 1024;
/** A socket copies what the kernel does not accept, so shared JSON is written in pieces of this size. */
const pieceBytes = 16 * 1024;
/** Watchers get different messages for one event, for example with and without `prev_kv`. */
const recentMax = 8;

interface Conversion {
  readonly format: string;
  readonly message: MessageParts;
  readonly json: Promise<Uint8Array>;
}

/** A stream has at most one conversion waiting, so admission limits the queue. */
const slots = new WorkSlots(4, Number.POSITIVE_INFINITY);
let recent: WeakRef<Conversion>[] = [];
/**
 * Keeps unfinished conversions in `recent`. Otherwise, each garbage collection would start another one for
 * the same message.
 */
const unfinished = new Set<Conversion>();

function isEqual(a: MessageParts, b: MessageParts): boolean {
  if (a.length !== b.length) return false;
  return a.every((part, at) => part === b[at] || Buffer.compare(part, b[at]!) === 0);
}

/** Resolves to the output of `generate`, which must depend only on `format` and `message`. */
export async function streamJson(
  format: string,
  message: MessageParts,
  generate: () => Iterable<Uint8Array>,
): Promise<Measured> {
  const shared = recent
    .map((reference) => reference.deref())
    .find((other) => other?.format === format && isEqual(other.message, message));
  if (shared !== undefined) {
    const json = await shared.json;
    return { length: json.length, parts: piecesOf(json) };
  }

  const conversion = { format, message, json: slots.run(() => joinChunks(generate())) };
  recent = [new WeakRef(conversion), ...recent].slice(0, recentMax);

  unfinished.add(conversion);
  const json = await conversion.json.finally(() => unfinished.delete(conversion));

  // Unshared JSON is written at once, or that of all streams would be in memory together.
  return { length: json.length, parts: [json] };
}

function* piecesOf(bytes: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += pieceBytes) yield bytes.subarray(at, at + pieceBytes);
}

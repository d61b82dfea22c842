/** Sends a revision that is too large to hold, with the same message boundaries as `EncodedEvents.split`. */

import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import type { EventRun } from "../../../codec/watch.ts";
import { EncodedEvents, type ResponseEvents } from "../../../codec/watch-events.ts";
import { noteGarbage } from "../../../runtime/memory/memory-pressure.ts";
import type { LargeRevision } from "../../../state/mvcc/watch/types.ts";
import type { GrpcCall } from "../../../transport/grpc.ts";

/** Each step does a bounded amount of work. It yields false if it has filled the call's send buffer. */
export type WriteSteps = Generator<boolean, void, undefined>;

export interface LargeResponse {
  readonly call: GrpcCall;
  readonly events: LargeRevision;
  /** Encodes the fields that precede the events. */
  readonly head: (fragment: boolean) => Uint8Array;
  /** See `SplitOptions`. */
  readonly fragmentBytes: number;
}

/**
 * The steps throw what `LargeRevision.read` throws, unless a message is incomplete. They then fail the call.
 */
export function writeLargeResponse(response: LargeResponse): WriteSteps {
  const isOneMessage = response.fragmentBytes === Number.POSITIVE_INFINITY;
  const { startMessage, writeInBatches } = response.call;
  if (isOneMessage && startMessage !== undefined) return writeInParts(response);
  if (isOneMessage && writeInBatches !== undefined) return writeAsSource(response);
  return writeMessages(response);
}

function bytesOf(run: EventRun | undefined): number {
  return run?.sizes.reduce((sum, size) => sum + size, 0) ?? 0;
}

function* measure(events: LargeRevision): Generator<boolean, number, undefined> {
  let eventBytes = 0;
  for (const run of events.read()) {
    const bytes = bytesOf(run);
    noteGarbage(bytes);
    eventBytes += bytes;
    yield true;
  }
  return eventBytes;
}

/** A gRPC message starts with its length, so the events are read twice. */
function* writeInParts({ call, events, head }: LargeResponse): WriteSteps {
  const eventBytes = yield* measure(events);
  const start = head(false);
  const message = call.startMessage!(start.length + eventBytes);
  try {
    yield message.write([start]);
    for (const run of events.read()) {
      noteGarbage(bytesOf(run));
      const hasCapacity = run === undefined || message.write(run.parts);
      // The watcher must not fail once its client has all events.
      if (message.missingBytes === 0) return;
      yield hasCapacity;
    }
  } catch {
    // The client resumes its watches at this revision, and the first read then reports the cause.
  }
  message.abort();
}

/** Lets the transport read the events, which it does twice if it converts them to JSON. */
function* writeAsSource({ call, events, head }: LargeResponse): WriteSteps {
  const eventBytes = yield* measure(events);
  const start = head(false);
  let isReleased = false;

  call.writeInBatches!(start.length + eventBytes, {
    *read() {
      yield start;
      try {
        for (const run of events.read()) yield* run?.parts ?? [undefined];
      } catch {
        // The client resumes its watches at this revision, and the first read then reports the cause.
        throw new EtcdError(GrpcCode.unavailable, "etclite: the watch response cannot be completed");
      }
    },
    release() {
      isReleased = true;
    },
  });
  while (!isReleased) yield false;
}

/** Holds the events of one message at a time. */
function* writeMessages({ call, events, head, fragmentBytes }: LargeResponse): WriteSteps {
  const { revision } = events;
  const write = ({ fragment, parts }: ResponseEvents) => call.writeSharedPayload(head(fragment), parts);
  const options = { fromRevision: 0, combineUpTo: 0, fragmentBytes };
  let unsent = new EncodedEvents();

  for (const run of events.read()) {
    noteGarbage(bytesOf(run));
    if (run !== undefined) unsent.appendRevisionRun(revision, run);

    let hasCapacity = true;
    if (unsent.byteLength >= fragmentBytes) {
      // Further events may still fit into the last message.
      const fragments = unsent.split(options).slice(0, -1);
      for (const fragment of fragments) hasCapacity = write(fragment);
      unsent = unsent.after(fragments);
    }
    yield hasCapacity;
  }
  for (const response of unsent.split(options)) write(response);
}

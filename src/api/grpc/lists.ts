/**
 * Responses with a list that grows with the data. Like a large range, a list is built in steps that charge
 * the send budget, so that large ones take turns, and wait while their clients do not read.
 */

import { type MessageInit, type MessageName, toBinaryChunks } from "../../codec/messages.ts";
import type { Steps } from "../../lib/steps.ts";
import { runUnaryRead } from "../../transport/admission/backpressure.ts";
import type { GrpcCall, SingleRequestHandler } from "../../transport/grpc.ts";
import { type Handle, parse, statusOf, unary } from "./handler.ts";
import type { ServerView } from "./server-view.ts";

/** Receives the size in bytes of what a list has added to its memory. */
export type Meter = (bytes: number) => void;

/** Returns the parts of the encoded response. It may be abandoned, and called again. */
export type BuildList = (meter: Meter) => Steps<Uint8Array[]>;

/**
 * Builds a response and sends it. Wait for Raft or the leader before, because other reads wait for this one.
 * Rejects if `build` throws, and stays pending if the call is cancelled.
 */
export function respondWithList(server: ServerView, call: GrpcCall, build: BuildList): Promise<void> {
  return new Promise((resolve, reject) => {
    runUnaryRead(server, {
      call,
      requestBytes: call.request?.length ?? 0,
      steps: (reservation) => build((bytes) => reservation.add(bytes)),
      done(parts) {
        call.respondParts(parts);
        resolve();
      },
      failed: reject,
    });
  });
}

/** Like `unaryMessages`, for a list that is shared with the state, or that has a limit of its own. */
export function unaryList<Input extends MessageName, Output extends MessageName>(
  server: ServerView,
  input: Input,
  output: Output,
  handle: Handle<Input, Output>,
): SingleRequestHandler {
  return unaryResponding(input, async (request, call, bytes) => {
    const response = await handle(request, call, bytes);

    // Most responses are short, and do not queue behind long reads.
    const first = toBinaryChunks(output, response).next();
    if (first.done) call.respondParts(first.value);
    else await respondWithList(server, call, (meter) => toBinaryChunks(output, response, meter));
  });
}

/** Creates a unary handler that sends its response itself. A rejection becomes the call's status. */
export function unaryResponding<Input extends MessageName>(
  input: Input,
  handle: (...args: Parameters<Handle<Input, MessageName>>) => Promise<void>,
): SingleRequestHandler {
  return unary((call, bytes) => {
    handle(parse(input, bytes), call, bytes).catch((error: unknown) => call.fail(statusOf(error)));
  });
}

const itemsPerStep = 1024;

/** Encodes a repeated field of `output`. `fieldOf` converts a few items at a time. */
export function* encodeItems<Output extends MessageName, Item>(
  output: Output,
  items: readonly Item[],
  fieldOf: (items: Item[]) => MessageInit<Output>,
  meter: Meter,
): Steps<Uint8Array[]> {
  const parts: Uint8Array[] = [];
  for (let at = 0; at < items.length; at += itemsPerStep) {
    if (at > 0) yield;
    parts.push(...(yield* toBinaryChunks(output, fieldOf(items.slice(at, at + itemsPerStep)), meter)));
  }
  return parts;
}

/** WebSocket frames from a client. The first byte of an input selects the split point. */
import assert from "node:assert/strict";
import { ClientFrameReader, FrameError } from "../../../src/transport/fetch/web-socket/frame-reader.ts";
import { outcome, splitInTwo } from "../split.ts";
import type { Target } from "../target.ts";

const messageBytesMax = 1000;
const mask = [1, 2, 3, 4];

/** Builds a short frame with the masking required of clients. */
function frame(first: number, text: string): number[] {
  const payload = [...Buffer.from(text)].map((byte, at) => byte ^ mask[at & 3]!);
  return [first, 0x80 | payload.length, ...mask, ...payload];
}

function read(chunks: readonly Uint8Array[]): string[] {
  const seen: string[] = [];
  let message = "";
  const sink = {
    onPayload: (bytes: Uint8Array) => {
      message += Buffer.from(bytes).toString("latin1");
      assert.ok(message.length <= messageBytesMax, "message exceeds the size limit");
    },
    onMessageEnd: () => {
      seen.push(`message ${message}`);
      message = "";
    },
    onPing: (payload: Buffer) => seen.push(`ping ${payload.toString("latin1")}`),
    onClose: (code: number | undefined) => seen.push(`close ${code}`),
  };
  const reader = new ClientFrameReader(sink, messageBytesMax);
  for (const chunk of chunks) reader.read(Buffer.from(chunk));
  return seen;
}

export function open(): Target {
  const long = [0x82, 0xfe, 0, 200, ...mask, ...new Uint8Array(200)];
  return {
    seeds: [
      Uint8Array.of(
        9,
        ...frame(0x01, "hel"),
        ...frame(0x89, "ping"),
        ...frame(0x80, "lo"),
        ...frame(0x88, "\x03\xe8"),
      ),
      Uint8Array.of(3, ...long, ...frame(0x8a, ""), ...frame(0x81, "")),
    ],
    run(input) {
      const bytes = input.slice(1);
      const unsplit = outcome(FrameError, () => read([bytes]));
      const split = outcome(FrameError, () => read(splitInTwo(bytes, input[0] ?? 0)));
      assert.deepEqual(split, unsplit, "the result depends on the split point");
    },
  };
}

/**
 * HTTP/2 frames that carry gRPC. In an input, each frame is one byte each of type, flags, stream and length,
 * followed by the payload. Type 255 sends the payload as raw bytes.
 */

import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { encodeFields } from "../../../src/transport/hpack/encoder.ts";
import { clientPreface } from "../../../src/transport/http2/protocol.ts";
import {
  frameBytes,
  grpcFields,
  grpcMessage,
  RawClient,
  uint32,
} from "../../../src/transport/testing/raw-client.ts";
import { standardHandler } from "../../../src/transport/testing/standard-fetch.ts";
import { TestServer } from "../../../src/transport/testing/test-server.ts";
import { assertServes } from "../../../src/transport/testing/with-client.ts";
import type { Target } from "../target.ts";

const rawFrameType = 255;
/** The probe client retains all responses, so it is replaced after this many calls. */
const callsMax = 1000;

const frame = (type: number, flags: number, stream: number, payload: Uint8Array): Uint8Array =>
  Uint8Array.of(type, flags, stream, payload.length, ...payload);

function framesOf(input: Uint8Array): Buffer {
  const frames: Uint8Array[] = [];
  for (let at = 0; at + 4 <= input.length;) {
    const [type, flags, stream, length] = input.subarray(at, at + 4) as unknown as [
      number,
      number,
      number,
      number,
    ];
    const payload = input.subarray(at + 4, at + 4 + length);
    frames.push(type === rawFrameType ? payload : frameBytes(type, flags, stream, payload));
    at += 4 + length;
  }
  return Buffer.concat(frames);
}

const call = (stream: number, method: string, message: string): Uint8Array =>
  Buffer.concat([
    frame(1, 4, stream, encodeFields(grpcFields(`/test.Echo/${method}`))),
    frame(0, 1, stream, grpcMessage(Buffer.from(message))),
  ]);

/**
 * A call with a compressed message that expands far beyond the size limit. It spans several frames because
 * input frames are short.
 */
function bomb(): Uint8Array {
  const fields = [...grpcFields("/test.Echo/Unary"), ["grpc-encoding", "gzip"] as const];
  const message = grpcMessage(gzipSync(new Uint8Array(1_000_000)), 1);
  const frames = [frame(1, 4, 1, encodeFields(fields))];
  for (let at = 0; at < message.length; at += 200)
    frames.push(frame(0, 0, 1, message.subarray(at, at + 200)));
  return Buffer.concat([...frames, frame(0, 1, 1, new Uint8Array(0))]);
}

export async function open(): Promise<Target> {
  const server = await TestServer.start({
    fetch: standardHandler(async (request) => new Response(await request.text())),
  });
  let other = await RawClient.open(server.port);
  let calls = 0;
  const assertResponds = async () => {
    if (++calls > callsMax) {
      other.destroy();
      other = await RawClient.open(server.port);
      calls = 1;
    }
    await assertServes(other, 2 * calls - 1);
  };
  const settings = frame(4, 0, 0, Buffer.concat([Buffer.of(0, 4), uint32(1000)]));
  return {
    seeds: [
      Buffer.concat([settings, call(1, "Unary", "hello"), call(3, "Stream", "a")]),
      Buffer.concat([call(1, "Blob", "100000"), frame(8, 0, 0, uint32(1000)), frame(8, 0, 1, uint32(1000))]),
      Buffer.concat([call(1, "Hang", ""), frame(3, 0, 1, uint32(8)), frame(6, 0, 0, Buffer.alloc(8))]),
      Buffer.concat([
        frame(1, 0, 1, Buffer.of(0x82)),
        frame(9, 4, 1, Buffer.of(0x84)),
        frame(7, 0, 0, Buffer.alloc(8)),
      ]),
      bomb(),
      frame(rawFrameType, 0, 0, Buffer.of(0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 1)),
    ],
    dictionary: [settings, call(5, "Parts", "5000"), call(7, "Fail", "x"), uint32(2 ** 31 - 1)],
    slowMs: 1000,
    async run(input) {
      const client = await RawClient.plain(server.port);
      client.send(
        Buffer.concat([clientPreface as Buffer, frameBytes(4, 0, 0, Buffer.alloc(0)), framesOf(input)]),
      );
      // The probe's response arrives only after the server has read the earlier input.
      await assertResponds();
      client.destroy();
      const failures = server.internalErrors.splice(0);
      assert.deepEqual(failures, [], "a handler or the transport has failed");
    },
    async close() {
      other.destroy();
      await server.stop();
    },
  };
}

/** Measures how an HTTP/2 flood on one connection affects the put throughput of other connections. */
import { connect, type Socket } from "node:net";
import { create, toBinary } from "@bufbuild/protobuf";
import { PutRequestSchema, RangeRequestSchema } from "../src/gen/etcdserverpb/rpc_pb.ts";
import { encodeFields } from "../src/transport/hpack/encoder.ts";
import { FrameReader } from "../src/transport/http2/frame-reader.ts";
import { clientPreface, defaultMaxFrameBytes } from "../src/transport/http2/protocol.ts";
import { frameBytes, grpcFields, grpcMessage, uint32 } from "../src/transport/testing/raw-client.ts";
import { postJson } from "../test/support/http.ts";
import type { ServerProcess } from "../test/support/server-process.ts";
import { type Context, mebibytes, sleep, withServer } from "./context.ts";
import { h2loadFor } from "./h2load.ts";

/** Duration of each phase, with or without the flood. */
const windowMs = 1_000;
const framesPerWrite = 1_000;
const key = Buffer.from("others");
const putOf = (key: Uint8Array) =>
  toBinary(PutRequestSchema, create(PutRequestSchema, { key, value: Buffer.alloc(100) }));
const base64 = (bytes: Buffer) => bytes.toString("base64");
const largeKey = Buffer.from("large");
const largeBytes = 1_000_000;

interface Flood {
  /** SETTINGS_INITIAL_WINDOW_SIZE. */
  readonly window?: number;
  /** Frames sent once, after the connection preface. */
  readonly prelude?: Buffer;
  /** Frames sent repeatedly. `nextId` allocates a new stream ID. */
  readonly frames?: (nextId: () => number) => Buffer;
  /** Returns the reply to a frame from the server, if any. */
  readonly reply?: (type: number, streamId: number, length: number) => Buffer | undefined;
}

const callHead = (path: string) => encodeFields(grpcFields(path));
const putHead = callHead("/etcdserverpb.KV/Put");
const watchHead = callHead("/etcdserverpb.Watch/Watch");
const putData = grpcMessage(putOf(Buffer.from("flood")));
const call = (id: number, head: Uint8Array, data: Uint8Array, isEnd: boolean) =>
  Buffer.concat([frameBytes(1, 4, id, head), frameBytes(0, isEnd ? 1 : 0, id, data)]);
const cancel = (id: number) => frameBytes(3, 0, id, uint32(8));
const update = (id: number, bytes: number) => frameBytes(8, 0, id, uint32(bytes));
const repeat = (frame: Buffer) => () => Buffer.concat(new Array<Buffer>(framesPerWrite).fill(frame));
const openWatch = call(1, watchHead, Buffer.alloc(0), false);
const watchCreate = grpcMessage(Buffer.from("0a030a016b", "hex"));

/** Builds batches of `count` streams that end as soon as they are opened. */
function resets(count: number, build: (id: number) => Buffer): NonNullable<Flood["frames"]> {
  return (nextId) => Buffer.concat(Array.from({ length: count }, () => build(nextId())));
}

const large = grpcMessage(toBinary(RangeRequestSchema, create(RangeRequestSchema, { key: largeKey })));
const rangeHead = callHead("/etcdserverpb.KV/Range");

const floods: Readonly<Record<string, Flood>> = {
  "rapid reset of puts": {
    frames: resets(200, (id) => Buffer.concat([call(id, putHead, putData, true), cancel(id)])),
  },
  "rapid reset of watches": {
    frames: resets(200, (id) => Buffer.concat([call(id, watchHead, watchCreate, false), cancel(id)])),
  },
  "header blocks in 30 fragments": {
    frames: resets(50, (id) =>
      Buffer.concat([
        frameBytes(1, 1, id, putHead),
        ...new Array<Buffer>(30).fill(frameBytes(9, 0, id, Buffer.alloc(0))),
        frameBytes(9, 4, id, Buffer.alloc(0)),
      ]),
    ),
  },
  "window updates": { frames: repeat(update(0, 1)) },
  "window updates and one data byte": {
    prelude: openWatch,
    frames: () =>
      Buffer.concat([repeat(update(0, 1))(), frameBytes(0, 0, 1, Buffer.of(0)), repeat(update(0, 1))()]),
  },
  pings: { frames: repeat(frameBytes(6, 0, 0, Buffer.alloc(8))) },
  "ping acks": { frames: repeat(frameBytes(6, 1, 0, Buffer.alloc(8))) },
  settings: { frames: repeat(frameBytes(4, 0, 0, Buffer.alloc(0))) },
  priorities: { frames: repeat(frameBytes(2, 0, 1, Buffer.of(0, 0, 0, 0, 9))) },
  "empty DATA frames": { prelude: openWatch, frames: repeat(frameBytes(0, 0, 1, Buffer.alloc(0))) },
  "one-byte DATA frames": {
    prelude: Buffer.concat([openWatch, frameBytes(0, 0, 1, Buffer.of(0, 0, 0x10, 0, 0))]),
    frames: repeat(frameBytes(0, 0, 1, Buffer.of(0))),
  },
  "one-byte windows": {
    window: 1,
    prelude: Buffer.concat(Array.from({ length: 100 }, (_, n) => call(1 + 2 * n, rangeHead, large, true))),
    reply: (type, id, length) =>
      type === 0 ? Buffer.concat([update(id, length), update(0, length)]) : undefined,
  },
};

/** Sends a flood over one connection and reconnects whenever the server closes it. */
class Flooder {
  readonly #port: number;
  readonly #flood: Flood;
  #socket: Socket | undefined;
  #isStopped = false;

  constructor(port: number, flood: Flood) {
    this.#port = port;
    this.#flood = flood;
    this.#connect();
  }

  #connect(): void {
    const { window, prelude, frames, reply } = this.#flood;
    const socket = connect({ port: this.#port, host: "127.0.0.1", noDelay: true });
    this.#socket = socket;
    let id = -1;
    const nextId = () => {
      id += 2;
      return id;
    };
    const pump = () => {
      if (this.#isStopped || socket.destroyed || frames === undefined) return;
      if (socket.write(frames(nextId))) setImmediate(pump);
    };
    const replies: Buffer[] = [];
    const reader = new FrameReader(
      {
        onFrame: (type, _flags, streamId, _bytes, start, end) => {
          const bytes = reply?.(type, streamId, end - start);
          if (bytes !== undefined) replies.push(bytes);
        },
        shouldYield: () => false,
      },
      defaultMaxFrameBytes,
    );
    socket.on("data", (chunk: Buffer) => {
      reader.read(chunk, 0);
      if (replies.length > 0) socket.write(Buffer.concat(replies.splice(0)));
    });
    socket.on("drain", pump);
    socket.on("error", () => {});
    socket.on("close", () => {
      if (!this.#isStopped) this.#connect();
    });
    const settings =
      window === undefined ? Buffer.alloc(0) : Buffer.concat([Buffer.of(0, 4), uint32(window)]);
    socket.write(Buffer.concat([clientPreface, frameBytes(4, 0, 0, settings), prelude ?? Buffer.alloc(0)]));
    pump();
  }

  stop(): void {
    this.#isStopped = true;
    this.#socket?.destroy();
  }
}

export async function floodedPuts(context: Context): Promise<void> {
  for (const subject of context.subjects) {
    await withServer(context, subject, async (server, dir) => {
      const value = Buffer.alloc(largeBytes);
      await postJson(server.clientPort, "/v3/kv/put", { key: base64(largeKey), value: base64(value) });
      for (const [name, flood] of Object.entries(floods)) {
        const { rate, work, heldBytes } = await measureFlood(context, server, dir, flood);
        const add = (title: string, unit: string, value: number, digits: number) =>
          context.results.add({ title: `${title}, ${name}`, unit, digits }, subject.name, value);
        add("put throughput during flood", "of baseline", rate, 2);
        add("puts per server CPU second during flood", "of baseline", work, 2);
        add("memory", "MiB", mebibytes(heldBytes), 0);
      }
    });
  }
}

/**
 * Alternates phases with and without the flood under a continuous put load, so that other activity on the
 * host affects both equally.
 */
async function measureFlood(context: Context, server: ServerProcess, dir: string, flood: Flood) {
  const putCount = async () => {
    const { kvs } = await postJson<{ kvs?: { version: string }[] }>(server.clientPort, "/v3/kv/range", {
      key: base64(key),
    });
    return Number(kvs?.[0]?.version ?? 0);
  };
  const load = h2loadFor({
    ...{ url: server.url, path: "/etcdserverpb.KV/Put", message: putOf(key), dir },
    ...{ seconds: 2 * context.rounds * (windowMs / 1000) + 2, connections: 10, streams: 10 },
  });
  await sleep(500);
  const baseline = { puts: 0, ms: 0, cpuSeconds: 0 };
  const flooded = { ...baseline };
  let heldBytes = 0;
  for (let round = 0; round < 2 * context.rounds; round++) {
    const flooder = round % 2 === 1 ? new Flooder(server.clientPort, flood) : undefined;
    const window = flooder === undefined ? baseline : flooded;
    window.puts -= await putCount();
    window.ms -= performance.now();
    window.cpuSeconds -= server.cpuSeconds();
    await sleep(windowMs);
    window.puts += await putCount();
    window.ms += performance.now();
    window.cpuSeconds += server.cpuSeconds();
    flooder?.stop();
    heldBytes = Math.max(heldBytes, server.residentBytes());
  }
  await load;
  const ratio = (of: "ms" | "cpuSeconds") => flooded.puts / flooded[of] / (baseline.puts / baseline[of]);
  return { rate: ratio("ms"), work: ratio("cpuSeconds"), heldBytes };
}

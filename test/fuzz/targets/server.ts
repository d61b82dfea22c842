/** Bytes on the client port of a server process, which must neither exit nor stop responding. */
import { connect } from "node:net";
import { toBinary, toJsonString } from "@bufbuild/protobuf";
import { gatewayPaths } from "../../../src/api/http/json/paths.ts";
import { randomMessage } from "../../../src/codec/testing/random-message.ts";
import { Prng } from "../../../src/lib/testing/prng.ts";
import { encodeFields } from "../../../src/transport/hpack/encoder.ts";
import { clientPreface } from "../../../src/transport/http2/protocol.ts";
import { frameBytes, grpcFields, grpcMessage } from "../../../src/transport/testing/raw-client.ts";
import { httpGet } from "../../framework/http.ts";
import type { Random } from "../../framework/random.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { startFromSource } from "../../framework/source-server.ts";
import { methods } from "../methods.ts";
import type { Target } from "../target.ts";

type Wrap = (body: Uint8Array) => Uint8Array;

const overHttp1 = (path: string, type: string, body: Uint8Array) =>
  Buffer.concat([
    Buffer.from(
      `POST ${path} HTTP/1.1\r\nHost: a\r\nContent-Type: application/${type}\r\nContent-Length: ${body.length}\r\n\r\n`,
    ),
    body,
  ]);

const overHttp2 = (path: string, body: Uint8Array) =>
  Buffer.concat([
    clientPreface,
    frameBytes(4, 0, 0, Buffer.alloc(0)),
    frameBytes(1, 4, 1, encodeFields(grpcFields(path))),
    frameBytes(0, 1, 1, grpcMessage(body)),
  ]);

export async function open(random: Random): Promise<Target> {
  const server = await startFromSource({ dir: scratchDir("fuzz-server"), flags: ["--unsafe-no-fsync"] });
  /** The first byte of an input selects the framing of the rest. */
  const wraps: Wrap[] = [(bytes) => bytes];
  const seeds: Uint8Array[] = [];
  const add = (body: Uint8Array, wrap: Wrap) =>
    seeds.push(Uint8Array.of(wraps.push(wrap) - 1, ...body), Uint8Array.of(0, ...wrap(body)));
  // The other services could remove the quorum or lock the fuzzer out.
  for (const [url, method] of Object.entries(gatewayPaths).filter(([, name]) =>
    /\.(KV|Watch|Lease)\//.test(name),
  )) {
    const { path, input } = methods.find(({ path }) => path === `/${method}`)!;
    const message = randomMessage(new Prng(random.next()), input, { wide: false, depth: 2 });
    add(toBinary(input, message), (body) => overHttp2(path, body));
    add(toBinary(input, message), (body) => overHttp1(path, "grpc-web", grpcMessage(body)));
    add(Buffer.from(toJsonString(input, message)), (body) => overHttp1(url, "json", body));
  }
  return {
    seeds,
    slowMs: 1000,
    async run(input) {
      const socket = connect(server.clientPort, "127.0.0.1").on("error", () => {});
      const bytes = wraps[(input[0] ?? 0) % wraps.length]!(input.subarray(1));
      await new Promise((resolve) => socket.write(bytes, resolve));
      // The server responds only after it has read the earlier input.
      await httpGet(server.clientPort, "/version").finally(() => socket.destroy());
    },
  };
}

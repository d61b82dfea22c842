/** The TypeScript sample in docs/browsers.md, kept here so that it is type-checked. tidy.test.ts compares the two. */
import { create } from "@bufbuild/protobuf";
import { createGrpcWebTransport } from "@connectrpc/connect-web";
import { Watch, WatchRequestSchema } from "../../src/gen/etcdserverpb/rpc_pb.ts";

const transport = createGrpcWebTransport({ baseUrl: "http://localhost:2379" });
const method = { ...Watch.method.watch, methodKind: "server_streaming" as const };
async function* requests() {
  yield create(WatchRequestSchema, {
    requestUnion: { case: "createRequest", value: { key: new TextEncoder().encode("foo") } },
  });
}
const controller = new AbortController(); // controller.abort() cancels the watch
const stream = await transport.stream(method, controller.signal, undefined, undefined, requests());
for await (const response of stream.message) console.log(response.events);

/** The sample in docs/clients/http-api.md, kept here to be type-checked. tidy.test.ts compares the two. */
import { create } from "@bufbuild/protobuf";
import { createClient } from "@connectrpc/connect";
import { createGrpcWebTransport } from "@connectrpc/connect-web";
import { KV, Watch, WatchRequestSchema } from "../../src/codec/gen/etcdserverpb/rpc_pb.ts";

const transport = createGrpcWebTransport({ baseUrl: "http://localhost:2379" });
const key = new TextEncoder().encode("greeting");
const { header } = await createClient(KV, transport).put({ key, value: new TextEncoder().encode("hello") });

const method = { ...Watch.method.watch, methodKind: "server_streaming" as const };
async function* requests() {
  yield create(WatchRequestSchema, {
    requestUnion: { case: "createRequest", value: { key, startRevision: header?.revision ?? 0n } },
  });
}
const controller = new AbortController(); // controller.abort() cancels the watch
const stream = await transport.stream(method, controller.signal, undefined, undefined, requests());
for await (const { events } of stream.message) {
  for (const { kv } of events) console.log(new TextDecoder().decode(kv?.value));
}

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { create, createFileRegistry, fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema } from "@bufbuild/protobuf/wkt";
import { apiDescriptionFiles } from "../../../../scripts/api-descriptions.ts";
import {
  ServerReflectionRequestSchema,
  ServerReflectionResponseSchema,
} from "../../../codec/gen/grpc/reflection/v1alpha/reflection_pb.ts";
import { methodsOf } from "../../../codec/services.ts";
import { LocalCall } from "../../../transport/local/local-call.ts";
import { extensionServices, services } from "../services.ts";
import { reflectionMethods } from "./reflection.ts";

type Request = NonNullable<MessageInitShape<typeof ServerReflectionRequestSchema>["messageRequest"]>;

const served = [...services, ...extensionServices];
const routes = new Map(
  reflectionMethods(served).map(({ path, handler }) => [path, handler(undefined, {} as never)]),
);

function open(version = "v1") {
  const path = `/grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`;
  const call = new LocalCall(routes, { path, metadata: new Map(), peer: { address: "", secure: false } });
  const send = (messageRequest: Request) =>
    call.send(
      toBinary(ServerReflectionRequestSchema, create(ServerReflectionRequestSchema, { messageRequest })),
    );
  const query = async (request: Request) => {
    await send(request);
    const response = fromBinary(ServerReflectionResponseSchema, Buffer.concat([...(await call.next())!]));
    assert.deepEqual(response.originalRequest?.messageRequest, request);
    return response.messageResponse;
  };
  const files = async (request: Request) => {
    const response = await query(request);
    assert.ok(response.case === "fileDescriptorResponse", String(request.value));
    return response.value.fileDescriptorProto.map((bytes) => fromBinary(FileDescriptorProtoSchema, bytes));
  };
  return { call, send, query, files };
}

const symbol = (value: string): Request => ({ case: "fileContainingSymbol", value });

describe("server reflection", () => {
  for (const version of ["v1", "v1alpha"]) {
    it(`lists the served services in ${version}`, async () => {
      const { call, query } = open(version);
      const response = await query({ case: "listServices", value: "" });
      assert.ok(response.case === "listServicesResponse");
      assert.deepEqual(
        response.value.service.map(({ name }) => name),
        served.map(({ typeName }) => typeName),
      );
      call.halfClose();
      assert.equal(await call.next(), undefined);
    });
  }

  it("describes every served method, with all imports in one response", async () => {
    for (const service of served) {
      const file = await open().files(symbol(service.typeName));
      const byName = (name: string) => file.find((candidate) => candidate.name === name);
      const described = createFileRegistry(file[0]!, byName).getService(service.typeName)!;
      assert.deepEqual(
        described.methods.map(({ name }) => name),
        methodsOf(service).map(({ name }) => name),
      );
    }
  });

  it("sends an import once per stream, and a requested file every time", async () => {
    const { files } = open();
    const names = async (request: Request) => (await files(request)).map(({ name }) => name);
    assert.deepEqual(await names(symbol("etcdserverpb.KV.Range")), [
      "etcdserverpb/rpc.proto",
      "authpb/auth.proto",
      "mvccpb/kv.proto",
    ]);
    assert.deepEqual(await names(symbol("v3lockpb.LockRequest.name")), ["v3lockpb/v3lock.proto"]);
    assert.deepEqual(await names(symbol("mvccpb.Event.PUT")), ["mvccpb/kv.proto"]);
    assert.deepEqual(await names({ case: "fileByFilename", value: "authpb/auth.proto" }), [
      "authpb/auth.proto",
    ]);
  });

  it("reports an unknown name and keeps the stream open, but rejects an empty request", async () => {
    const { call, query } = open();
    for (const kind of ["fileByFilename", "fileContainingSymbol", "allExtensionNumbersOfType"] as const) {
      const response = await query({ case: kind, value: "raftpb.Entry" });
      assert.ok(response.case === "errorResponse");
      assert.equal(response.value.errorCode, 5);
    }
    await call.send(new Uint8Array(0));
    await assert.rejects(call.next(), { code: 3 });
  });

  it("stops taking requests while its responses are unread", async () => {
    const { call, send, files } = open();
    await files(symbol("etcdserverpb.KV"));
    let sent = 0;
    const sending = (async () => {
      for (; sent < 100; sent++) await send(symbol("etcdserverpb.KV"));
    })();
    await nextIteration();
    assert.ok(sent < 50, `${sent} requests were taken`);
    for (let read = 0; read < 100; read++) assert.ok(await call.next());
    await sending;
  });
});

it("the generated descriptors and the OpenAPI document are up to date", () => {
  for (const [path, text] of apiDescriptionFiles()) {
    const written = readFileSync(new URL(`../../../../${path}`, import.meta.url), "utf8");
    assert.ok(written === text, `${path} is out of date: run npm run gen`);
  }
});

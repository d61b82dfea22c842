import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { Auth, KV, Lease } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { LeaseId } from "../../../src/lib/ids.ts";
import { pathOf } from "../../framework/test-client.ts";
import { type CallerKind, callers, matrix, servicesInMatrix } from "./matrix.ts";
import { connectCaller, grpcCaller, grpcWebCaller, jsonCaller, type ProtocolClient } from "./protocols.ts";
import { bytes, SecuredServer } from "./secured-server.ts";

/** The key attached to each lease. */
const leases = [
  [7n as LeaseId, "x"],
  [8n as LeaseId, "k8"],
] as const;

const protocols: readonly ((server: SecuredServer) => ProtocolClient)[] = [
  grpcCaller,
  jsonCaller,
  grpcWebCaller,
  connectCaller,
];

describe("authorization matrix", () => {
  let server: SecuredServer;
  let tokens: Readonly<Record<CallerKind, string | undefined>>;

  async function put(key: string, lease = 0n): Promise<void> {
    const request = { key: bytes(key), lease };
    await server.call(KV.method.put, request, tokens.root);
  }

  before(async () => {
    server = await SecuredServer.start();
    await server.addUser("stranger");
    await server.addUser("permitted");
    await server.addRole("k");
    await server.addRole("other");
    await server.grant("k", 2, "k", "l");
    await server.grantRole("permitted", "k");
    await server.enable();
    await login();
  });

  async function login(): Promise<void> {
    const [stranger, permitted, root] = await Promise.all(
      ["stranger", "permitted", "root"].map((name) => server.login(name)),
    );
    tokens = { anonymous: undefined, stranger, permitted, root, impostor: "made.1" };
  }

  /** Restores the fixture, which some rows modify. */
  async function restore(): Promise<void> {
    if (!server.server.auth.enabled) {
      await server.call(Auth.method.authEnable, {});
      await login();
    }
    for (const [id, key] of leases) {
      if (!server.server.lessor.has(id)) await grantLease(id);
      if (server.server.store.get(bytes(key))?.lease !== id) await put(key, id);
    }
  }

  async function grantLease(ID: bigint): Promise<void> {
    await server.call(Lease.method.leaseGrant, { ID, TTL: 1000n }, tokens.root);
  }

  after(() => server?.stop());

  it("covers every method", () => {
    const covered = new Set(matrix.map(({ method }) => pathOf(method)));
    const all = servicesInMatrix.flatMap((service) => service.methods.map(pathOf));
    assert.deepEqual([...covered].sort(), all.sort());
  });

  // Deferred verification of tokens uses no runtime API.
  for (const slow of "bun" in process.versions ? [false, true] : [false]) {
    for (const createProtocol of protocols) {
      const { name } = createProtocol({} as SecuredServer);
      describe(`over ${name}${slow ? ", with tokens that have to be verified" : ""}`, () => {
        for (const { method, what = "", request, outcomes } of matrix) {
          // A shared log rejects most membership changes, and downgrades.
          if (process.env.TEST_LOG === "shared" && /^Member(?!List)|^Downgrade/.test(method.name)) continue;
          it(`${method.parent.name}.${method.name} ${what}`, async () => {
            const protocol = createProtocol(server);
            // Unimplemented methods are rejected for every caller.
            const isServed = server.routes.has(pathOf(method));
            server.tokens.isSlow = slow;
            for (const caller of callers) {
              await restore();
              const outcome = await protocol.call(method, request, tokens[caller]);
              if (isServed) assert.equal(outcome, outcomes[caller], caller);
              else assert.match(outcome, /unknown method|not served|not implemented/i, caller);
            }
          });
        }
      });
    }
  }
});

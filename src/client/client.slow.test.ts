import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { EtcdError, GrpcCode } from "../codec/errors/etcd-error.ts";
import { errors } from "../codec/errors/table.ts";
import { decode, encode } from "../codec/messages.ts";
import { eventually } from "../lib/testing/eventually.ts";
import type { GrpcCall, GrpcHandler } from "../transport/grpc.ts";
import { testCertificates } from "../transport/testing/certificates.ts";
import { TestServer } from "../transport/testing/test-server.ts";
import { Client, type ClientOptions } from "./client.ts";
import { put, range } from "./methods/kv.ts";
import { snapshot } from "./methods/maintenance.ts";
import { watch } from "./methods/watch.ts";

const key = Buffer.from("k");

function single(onRequest: (call: GrpcCall, message: Uint8Array) => void): GrpcHandler {
  return { kind: "single", onRequest };
}

/** Responds to Range with a count that identifies the server. */
const counting = (count: bigint): GrpcHandler =>
  single((call) => call.respond(encode("RangeResponse", { count })));

async function withServer(
  routes: Readonly<Record<string, GrpcHandler>>,
  run: (options: ClientOptions, server: TestServer) => Promise<void>,
): Promise<void> {
  const server = await TestServer.start({ routes: new Map(Object.entries(routes)) });
  try {
    await run({ endpoints: [`127.0.0.1:${server.port}`] }, server);
  } finally {
    await server.stop();
  }
  assert.deepEqual(server.internalErrors, []);
}

async function withClient(options: ClientOptions, run: (client: Client) => Promise<void>): Promise<void> {
  const client = await Client.connect(options);
  try {
    await run(client);
  } finally {
    client.close();
  }
}

describe("Client", () => {
  it("makes unary calls with messages larger than frames and windows", () =>
    withServer(
      {
        "/etcdserverpb.KV/Range": single((call, message) => {
          const { key } = decode("RangeRequest", message);
          const value = Buffer.alloc(3_000_000, 7);
          call.respond(encode("RangeResponse", { kvs: [{ key, value, mod_revision: 2n ** 62n }] }));
        }),
      },
      (options) =>
        withClient(options, async (client) => {
          const large = Buffer.alloc(60_000, 1);
          const { kvs } = await client.unary(range, { key: large });
          assert.equal(kvs[0]!.value.length, 3_000_000);
          assert.deepEqual(Buffer.from(kvs[0]!.key), large);
          assert.equal(kvs[0]!.mod_revision, 2n ** 62n);
        }),
    ));

  it("formats errors as clientv3 does", () =>
    withServer(
      {
        "/etcdserverpb.KV/Range": single((call) => call.fail(errors.compacted())),
        "/etcdserverpb.KV/Put": single((call) => call.fail(new EtcdError(GrpcCode.aborted, "50% für\nSie"))),
      },
      (options) =>
        withClient(options, async (client) => {
          await assert.rejects(client.unary(range, { key }), { message: errors.compacted.text });
          await assert.rejects(client.unary(put, { key }), {
            message: "rpc error: code = Aborted desc = 50% für\nSie",
          });
        }),
    ));

  it("fails a call at its deadline, whether or not it is connected", () =>
    withServer({ "/etcdserverpb.KV/Range": single(() => {}) }, async (options) => {
      for (const endpoints of [options.endpoints, ["127.0.0.1:1"]]) {
        await withClient({ endpoints }, (client) =>
          assert.rejects(client.unary(range, { key }, { timeoutMs: 100 }), {
            message: "context deadline exceeded",
          }),
        );
      }
    }));

  it("uses the reachable endpoint", () =>
    withServer({ "/etcdserverpb.KV/Range": counting(7n) }, (options) =>
      withClient({ endpoints: ["127.0.0.1:1", ...options.endpoints] }, async (client) => {
        for (let i = 0; i < 4; i++) assert.equal((await client.unary(range, { key })).count, 7n);
      }),
    ));

  it("retries only repeatable methods", () => {
    let ranges = 0;
    let puts = 0;
    return withServer(
      {
        "/etcdserverpb.KV/Range": single((call) => {
          if (++ranges < 4) call.fail(errors.noLeader());
          else call.respond(encode("RangeResponse", {}));
        }),
        "/etcdserverpb.KV/Put": single((call) => {
          puts++;
          call.fail(errors.noLeader());
        }),
      },
      (options) =>
        withClient(options, async (client) => {
          await client.unary(range, { key });
          assert.equal(ranges, 4);
          await assert.rejects(client.unary(put, { key }), { message: errors.noLeader.text });
          assert.equal(puts, 1);
        }),
    );
  });

  it("fetches a new token when the server rejects the current one", () => {
    let tokens = 0;
    return withServer(
      {
        "/etcdserverpb.Auth/Authenticate": single((call) =>
          call.respond(encode("AuthenticateResponse", { token: `token.${++tokens}` })),
        ),
        "/etcdserverpb.KV/Range": single((call) => {
          if (call.metadata.get("token") === "token.2") call.respond(encode("RangeResponse", { count: 1n }));
          else call.fail(errors.invalidAuthToken());
        }),
      },
      (options) =>
        withClient({ ...options, user: { name: "u", password: "p" } }, async (client) => {
          assert.equal((await client.unary(range, { key })).count, 1n);
          assert.equal(tokens, 2);
        }),
    );
  });

  it("does not retry an auth error without credentials", () => {
    let attempts = 0;
    const reject = single((call) => {
      attempts++;
      call.fail(errors.userEmpty());
    });
    return withServer({ "/etcdserverpb.KV/Range": reject }, (options) =>
      withClient({ ...options, user: { name: "root", password: "" } }, async (client) => {
        await assert.rejects(client.unary(range, { key }), { message: errors.userEmpty.text });
        assert.equal(attempts, 1);
      }),
    );
  });

  it("reads a long stream and applies backpressure while the reader pauses", () => {
    const blobs = 64;
    let written = 0;
    return withServer(
      {
        "/etcdserverpb.Maintenance/Snapshot": single((call) => {
          const more = (): void => {
            while (written < blobs) {
              written++;
              const isFull = !call.write(
                encode("SnapshotResponse", { blob: Buffer.alloc(200_000, written) }),
              );
              if (isFull && written < blobs) return;
            }
            call.end();
          };
          call.onDrain(more);
          more();
        }),
      },
      (options) =>
        withClient(options, async (client) => {
          const stream = await client.serverStream(snapshot, {});
          await stream.next();
          await client.unary(range, { key }).catch(() => {});
          assert.ok(written < blobs, `${written} blobs were written for a reader that had read one`);
          let count = 1;
          for await (const { blob } of stream) assert.deepEqual([blob.length, blob[0]], [200_000, ++count]);
          assert.equal(count, blobs);
        }),
    );
  });

  it("streams in both directions and propagates cancellation to the server", () => {
    const cancelled = Promise.withResolvers<void>();
    return withServer(
      {
        "/etcdserverpb.Watch/Watch": {
          kind: "stream",
          open(call) {
            call.onCancel(cancelled.resolve);
            return {
              onMessage(message) {
                const { create_request } = decode("WatchRequest", message);
                call.write(encode("WatchResponse", { created: true, watch_id: create_request!.watch_id }));
              },
              onHalfClose() {},
            };
          },
        },
      },
      (options) =>
        withClient(options, async (client) => {
          const stream = await client.duplex(watch);
          for (const watch_id of [5n, 6n]) {
            stream.send({ create_request: { key, watch_id } });
            assert.equal((await stream.next())?.watch_id, watch_id);
          }
          stream.cancel();
          assert.equal(await stream.next(), undefined);
          await cancelled.promise;
        }),
    );
  });

  it("does not retry after close", () =>
    withServer({}, async (options) => {
      let attempts = 0;
      const client = new Client({ ...options, onFailedAttempt: () => attempts++ });
      client.close();
      await assert.rejects(client.unary(range, { key }), /closing/);
      assert.equal(attempts, 1);
    }));

  it("connects over TLS and reports an untrusted certificate", async () => {
    const { authority, server1 } = testCertificates;
    const server = await TestServer.start({ routes: new Map([["/etcdserverpb.KV/Range", counting(3n)]]) });
    try {
      const listener = await server.server.listen("https://127.0.0.1:0", server1);
      const endpoints = [`https://127.0.0.1:${listener.port}`];
      await withClient({ endpoints, tls: { ca: authority } }, async (client) => {
        assert.equal((await client.unary(range, { key }, { timeoutMs: 60_000 })).count, 3n);
      });
      // In TLS 1.3 the client is rejected after the handshake. That must not cause repeated call attempts.
      const strict = await server.server.listen("https://127.0.0.1:0", {
        ...server1,
        ca: authority,
        requestCert: true,
        rejectUnauthorized: true,
      });
      const failed: unknown[] = [];
      await withClient(
        {
          endpoints: [`https://127.0.0.1:${strict.port}`],
          tls: { ca: authority },
          onFailedAttempt: async (attempt) => {
            // The call must not fail before this callback has completed.
            await new Promise((resolve) => setTimeout(resolve, 20));
            failed.push(attempt);
          },
        },
        async (client) => {
          await eventually("a connection error", () => client.channel.connectError !== undefined);
          await assert.rejects(client.unary(put, { key }, { timeoutMs: 300 }), {
            message: "context deadline exceeded",
          });
          assert.equal(failed.length, 1);
        },
      );
      await withClient({ endpoints }, async (client) => {
        await eventually("a connection error", () => client.channel.connectError !== undefined);
        await assert.rejects(client.unary(range, { key }, { timeoutMs: 300 }), {
          message: "context deadline exceeded",
        });
        assert.match(client.channel.connectError ?? "", /certificate signed by unknown authority/);
      });
    } finally {
      await server.stop();
    }
  });
});

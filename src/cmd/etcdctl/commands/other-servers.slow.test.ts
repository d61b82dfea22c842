/** Runs `history`, `export` and `ls` against imitations of servers that respond differently from etcd 3.7. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { errors } from "../../../codec/errors/table.ts";
import { decode, encode } from "../../../codec/messages.ts";
import type { GrpcCall, GrpcHandler } from "../../../transport/grpc.ts";
import { TestServer } from "../../../transport/testing/test-server.ts";
import { ctl } from "../testing/run-ctl.ts";

const header = { revision: 9n };
const key = Buffer.from("key");
const put = { kv: { key, value: Buffer.from("old"), version: 1n, mod_revision: 2n } };
const deletion = { type: 1, kv: { key, mod_revision: 3n } };

const single = (onRequest: (call: GrpcCall, message: Uint8Array) => void): GrpcHandler => ({
  kind: "single",
  onRequest,
});

async function runOn(routes: Record<string, GrpcHandler>, line: string) {
  const entries = Object.entries(routes).map(
    ([name, handler]) => [`/etcdserverpb.${name}`, handler] as const,
  );
  const server = await TestServer.start({ routes: new Map(entries) });
  try {
    return await ctl([`--endpoints=127.0.0.1:${server.port}`, "--dial-timeout=60s", ...line.split(" ")]);
  } finally {
    await server.stop();
  }
}

describe("history", () => {
  interface Behaviour {
    /** Without one, the server denies the Status call. */
    readonly version?: string;
    readonly exists?: boolean;
    /** The responses to the watch's creation. */
    readonly responses: readonly object[];
  }

  const progress = { header, watch_id: -1n };
  const eventsOf = (...events: object[]) => ({ header, events });

  function historyOn({ version, exists = false, responses }: Behaviour, timeout = "60s") {
    const watch: GrpcHandler = {
      kind: "stream",
      open: (call) => ({
        onMessage(message) {
          if (!decode("WatchRequest", message).create_request) return;
          for (const response of [{ header, created: true }, ...responses])
            call.write(encode("WatchResponse", response));
        },
        onHalfClose() {},
      }),
    };
    const routes = {
      "KV/Range": single((call) =>
        call.respond(encode("RangeResponse", { header, kvs: exists ? [put.kv] : [] })),
      ),
      "Maintenance/Status": single((call) =>
        version
          ? call.respond(encode("StatusResponse", { header, version }))
          : call.fail(errors.permissionDenied()),
      ),
      "Watch/Watch": watch,
    };
    return runOn(routes, `history key --command-timeout=${timeout}`);
  }

  it("waits for the current version of a key, whatever progress precedes it", async () => {
    const { status, out } = await historyOn({ exists: true, responses: [progress, eventsOf(put)] });
    assert.deepEqual([status, out.trim()], [0, "2    version 1  old"]);
  });

  it("takes a timeout that is longer than a timer's", async () => {
    const { status, err } = await historyOn({ exists: true, responses: [eventsOf(put)] }, "1000h");
    assert.deepEqual([status, err], [0, ""]);
  });

  it("fails if the current version does not arrive", async () => {
    const { status, err } = await historyOn({ exists: true, responses: [progress] }, "2s");
    assert.match(err, /the history is incomplete: the server has sent nothing for 2s/);
    assert.equal(status, 1);
  });

  it("ends at the progress of a server that sends it in order", async () => {
    for (const version of ["3.4.25", "3.5.8", "3.6.0-rc.1", "3.7.5", undefined]) {
      const { status, out } = await historyOn({ version, responses: [eventsOf(put, deletion), progress] });
      assert.match(out, /old\n.*deleted\n$/);
      assert.equal(status, 0);
    }
  });

  it("prints the versions of a deleted key, and fails, if their end is not confirmed", async () => {
    const servers = [
      { version: "3.4.24", responses: [progress, eventsOf(put, deletion)] },
      { version: "3.5.7", responses: [progress, eventsOf(put, deletion)] },
      { version: "3.7.5", responses: [eventsOf(put, deletion)] },
    ];
    for (const { status, out, err } of await Promise.all(servers.map((server) => historyOn(server, "2s")))) {
      assert.match(out, /old\n.*deleted\n$/);
      assert.match(err, /the history may be incomplete/);
      assert.equal(status, 1);
    }
  });
});

describe("a listing of all keys", () => {
  const names = Array.from({ length: 300 }, (_, at) => `k${1000 + at}`);

  /** Like kine, it compares the keys with the range's end even if that is `\0`. */
  const routesOf = (servedCount: number) => ({
    "KV/Range": single((call, message) => {
      const request = decode("RangeRequest", message);
      const kvs = names
        .map((name) => ({ key: Buffer.from(name) }))
        .filter(({ key }) => key.compare(request.key) >= 0 && key.compare(request.range_end) < 0);
      const served = kvs.filter(({ key }) => names.indexOf(String(key)) < servedCount);
      const page = served.slice(0, Number(request.limit));
      const count = BigInt(kvs.length);
      call.respond(encode("RangeResponse", { header, kvs: page, count, more: page.length < count }));
    }),
  });

  it("is complete on a server that knows no range without an end", async () => {
    const exported = await runOn(routesOf(names.length), "export --command-timeout=60s");
    assert.deepEqual(
      JSON.parse(exported.out).map(({ key }) => key),
      names,
    );
    assert.equal(
      (await runOn(routesOf(names.length), "ls --command-timeout=60s")).out,
      `${names.join("\n")}\n`,
    );
  });

  it("fails if the server ends it early", async () => {
    for (const servedCount of [0, 299]) {
      const exported = await runOn(routesOf(servedCount), "export --command-timeout=60s");
      assert.match(exported.err, new RegExp(`counted 300 keys, but returned only ${servedCount}`));
      assert.throws(() => JSON.parse(exported.out));
      assert.equal(exported.status, 1);

      const listed = await runOn(routesOf(servedCount), "ls --command-timeout=60s");
      assert.match(listed.err, /has announced more keys/);
      assert.equal(listed.status, 1);
    }
  });
});

describe("the keys after the last character", () => {
  const afterText = Buffer.of(0xff, 0xfe);

  /**
   * With `rejection`, it fails a range without an end, unless that is all keys, as kine does on PostgreSQL.
   */
  const routesOf = (keys: readonly Buffer[], rejection?: EtcdError) => ({
    "KV/Range": single((call, message) => {
      const { key: start, range_end: end, count_only } = decode("RangeRequest", message);
      const isZero = (bound: Uint8Array) => Buffer.of(0).equals(bound);
      if (rejection && isZero(end) && !isZero(start)) return call.fail(rejection);

      const found = keys.filter((key) => key.compare(start) >= 0 && (isZero(end) || key.compare(end) < 0));
      const kvs = count_only ? [] : found.map((key) => ({ key }));
      call.respond(encode("RangeResponse", { header, kvs, count: BigInt(found.length) }));
    }),
  });
  const rejectionOf = (code: GrpcCode) => new EtcdError(code, "invalid byte sequence");
  const listings = (routes: Record<string, GrpcHandler>) =>
    Promise.all(["export", "ls -w json"].map((line) => runOn(routes, `${line} --command-timeout=60s`)));

  it("are listed", async () => {
    for (const { status, out } of await listings(routesOf([key, afterText]))) {
      assert.ok(out.includes(afterText.toString("base64")), out);
      assert.equal(status, 0);
    }
  });

  it("are not requested from a server that cannot read them, and has none", async () => {
    for (const { status, err } of await listings(routesOf([key], rejectionOf(GrpcCode.unknown))))
      assert.deepEqual([status, err], [0, ""]);
  });

  it("fail the command if that server has some, or fails in another way", async () => {
    const withKeys = await listings(routesOf([key, afterText], rejectionOf(GrpcCode.unknown)));
    const corrupt = await listings(routesOf([key], rejectionOf(GrpcCode.dataLoss)));
    for (const { status, err } of [...withKeys, ...corrupt]) {
      assert.match(err, /invalid byte sequence/);
      assert.equal(status, 1);
    }
  });
});

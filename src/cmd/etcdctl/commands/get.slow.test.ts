import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type OnMessage, scripted } from "../../../client/testing/faulty-network.ts";
import { errors } from "../../../codec/errors/table.ts";
import { encode } from "../../../codec/messages.ts";
import { ctl } from "../testing/run-ctl.ts";

const spareBytes = 1024 * 1024;
const header = { revision: 9n };
const tooLarge = /^Error: the range needs more than the 1 MiB of memory that are available: use --stream /;

const keys = (count: number, value = "v") =>
  Array.from({ length: count }, (_, at) => ({ key: Buffer.from(`k${at}`), value: Buffer.from(value) }));
type Keys = ReturnType<typeof keys>;

const textOf = (kvs: Keys) => kvs.map(({ key, value }) => `${key}\n${value}\n`).join("");

/** Runs `get --prefix` against a server that has `kvs`. With `fails`, its stream ends with an error. */
async function get(kvs: Keys, flags: string[] = [], fails = false) {
  const count = BigInt(kvs.length);
  const stream: OnMessage = (call) => {
    for (let at = 0; at < kvs.length; at += 100) {
      call.write(encode("RangeStreamResponse", { range_response: { kvs: kvs.slice(at, at + 100) } }));
    }
    if (fails) call.fail(errors.compacted());
    else call.respond(encode("RangeStreamResponse", { range_response: { header, count } }));
  };
  await using server = await scripted({
    "KV/Range": (call) => call.respond(encode("RangeResponse", { header, kvs, count, more: true })),
    "KV/RangeStream": stream,
  });
  const connection = ["--endpoints", server.url, "--command-timeout=60s", "--dial-timeout=60s"];
  return await ctl(["get", "k", "--prefix", ...connection, ...flags], { spareBytes });
}

async function assertRejected(kvs: Keys, flags: string[] = []): Promise<void> {
  const { status, out, err } = await get(kvs, flags);
  assert.match(err, tooLarge);
  assert.deepEqual({ status, out }, { status: 1, out: "" });
}

describe("get of a range with 1 MiB of spare memory", { timeout: 120_000 }, () => {
  it("prints a range that fits", async () => {
    assert.deepEqual(await get(keys(2_000)), { status: 0, out: textOf(keys(2_000)), err: "" });
  });

  it("rejects a response that is too large to receive", () => assertRejected(keys(6, "v".repeat(100_000))));

  it("rejects a response with too many keys to decode", () => assertRejected(keys(3_000)));

  it("admits fewer keys as JSON", () => assertRejected(keys(2_000), ["-w", "json"]));

  it("admits fewer keys as fields", async () => {
    assert.equal((await get(keys(2_500))).status, 0);
    await assertRejected(keys(2_500), ["-w", "fields"]);
  });

  it("keeps the error of --max-recv-bytes", async () => {
    const { err } = await get(keys(100), ["--max-recv-bytes=10"]);
    assert.match(err, /received message larger than max \(\d+ vs. 10\)/);
  });

  it("prints a stream of any size in the simple format", async () => {
    assert.deepEqual(await get(keys(9_000), ["--stream"]), { status: 0, out: textOf(keys(9_000)), err: "" });
    assert.equal((await get(keys(9_000), ["--stream", "--print-value-only"])).out, "v\n".repeat(9_000));
  });

  it("rejects a stream that another format would have to hold", () =>
    assertRejected(keys(3_000), ["--stream", "-w", "fields"]));

  it("prints no key of a failed stream that fits", async () => {
    const { status, out } = await get(keys(500), ["--stream"], true);
    assert.deepEqual({ status, out }, { status: 1, out: "" });
  });

  it("reports the failure of a stream whose start it has printed", async () => {
    const { status, out, err } = await get(keys(9_000), ["--stream"], true);
    assert.equal(status, 1);
    assert.match(err, /compacted/);
    assert.ok(out !== "" && textOf(keys(9_000)).startsWith(out));
  });

  it("prints protobuf key by key with the bytes of the whole response", async () => {
    const whole = encode("RangeResponse", { header, kvs: keys(3), count: 3n, more: true });
    assert.equal((await get(keys(3), ["-w", "protobuf"])).out, Buffer.from(whole).toString());
  });
});

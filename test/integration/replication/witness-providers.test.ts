/** Tests the witness's register on the S3 client, against the quirks of each provider. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { useBucket } from "../../../src/backup/testing/aws-environment.ts";
import { onlyBareEtags, providers, writeRateLimit } from "../../../src/backup/testing/providers.ts";
import { errorResponse, type S3Quirk } from "../../../src/backup/testing/small-s3.ts";
import { configFromObject } from "../../../src/config/from-object.ts";
import { FakeClock } from "../../../src/lib/testing/fake-clock.ts";
import { recordingLogger } from "../../../src/lib/testing/recording-logger.ts";
import { openWitnessStore } from "../../../src/member/witness/witness.ts";
import { timeoutMs, WitnessRegister } from "../../../src/replication/raft/witness/register.ts";

const slow = { timeout: 60_000 };
const record = { id: "1", term: 0, holder: "a" };
const ballot = (holder: string) => ({ id: "1", term: 2, holder, lastTerm: 1, lastIndex: 1 });

/** Passes each pause at once. A request takes no time, and never times out. */
class SkippingClock extends FakeClock {
  override after(delayMs: number, callback: () => void) {
    const timer = super.after(delayMs, callback);
    if (delayMs < timeoutMs) queueMicrotask(() => void this.advance(delayMs));
    return timer;
  }
}

/** Two members' registers in one bucket. */
async function startPair(quirksOf: (nowMs: () => number) => S3Quirk[]) {
  const clock = new SkippingClock();
  const s3 = await useBucket(quirksOf(() => clock.monotonicMs()));
  const config = configFromObject({ witness: `s3://${s3.bucket}/witness` });
  const stores = [await openWitnessStore(config), await openWitnessStore(config)];

  let random = 0n;
  const options = { clock, logger: recordingLogger(), random64: () => ++random };
  const [a, b] = stores.map((store) => new WitnessRegister(store, options));
  const close = () => {
    for (const store of stores) store.close();
    return s3[Symbol.asyncDispose]();
  };
  return { s3, a: a!, b: b!, [Symbol.asyncDispose]: close };
}

async function add(register: WitnessRegister): Promise<void> {
  await register.read();
  await register.testConditions(record);
  await register.create(record);
}

const ignoresBareEtags: S3Quirk = ({ headers }) => {
  if (headers["if-match"]?.startsWith('"') === false) delete headers["if-match"];
  return undefined;
};

describe("a witness in a bucket", () => {
  for (const [name, quirksOf] of Object.entries(providers)) {
    it(`is added, elects one member per term, and is deleted in ${name}`, slow, async () => {
      await using pair = await startPair(quirksOf);
      const { s3, a, b } = pair;
      await add(a);

      // Each probe is a write, which the votes follow at once.
      await a.read(record.id);
      await b.read(record.id);
      assert.deepEqual([a.error, b.error], [undefined, undefined]);
      assert.equal(await b.grant(ballot("b")), true);
      assert.equal(await a.grant(ballot("a")), false);

      await a.read();
      assert.equal(a.find(record.id)?.holder, "b");
      await a.delete(record.id);
      assert.equal(s3.objects.size, 0);
    });
  }

  it("does not repeat a lost race without the quotes", slow, async () => {
    await using pair = await startPair(() => [ignoresBareEtags]);
    const { a, b } = pair;
    await add(a);
    await a.read();
    await b.read();

    assert.equal(await a.grant(ballot("a")), true);
    assert.equal(await b.grant(ballot("b")), false);
  });

  it(
    "does not repeat a conflict without the quotes, although its winner is not visible yet",
    slow,
    async () => {
      await using pair = await startPair(() => [ignoresBareEtags]);
      const { s3, a, b } = pair;
      await add(a);
      await b.read();

      s3.fault = ({ headers }) =>
        headers["if-match"]?.startsWith('"') ? errorResponse(409, "ConditionalRequestConflict") : undefined;
      assert.equal(await b.grant(ballot("b")), false);
    },
  );

  it("is refused if the server rejects a quoted ETag and ignores a bare one", slow, async () => {
    await using pair = await startPair(() => [ignoresBareEtags, onlyBareEtags]);
    await assert.rejects(add(pair.a), /ignores conditional writes/);
  });

  it("blames no other writer if the server rejects every ETag", slow, async () => {
    const rejectsAll: S3Quirk = ({ headers }) =>
      "if-match" in headers ? errorResponse(412, "PreconditionFailed") : undefined;
    await using pair = await startPair(() => [rejectsAll]);
    await assert.rejects(add(pair.a), /although the ETag is unchanged: .*If-Match/);
  });

  it("counts no round in which every write is throttled, and keeps the passed ones", slow, async () => {
    await using pair = await startPair((nowMs) => [writeRateLimit(nowMs)]);
    const { s3, a } = pair;

    // Each placeholder is new, so this counts the writes that have succeeded.
    const stored = new Set<string | undefined>();
    let storedMax = 8;
    s3.fault = ({ method }) => {
      if (s3.objects.size > 0) stored.add(s3.objects.get("witness")!.bytes.toString());
      return method === "PUT" && stored.size >= storedMax ? errorResponse(503, "SlowDown") : undefined;
    };
    await a.read();
    await assert.rejects(a.testConditions(record), /SlowDown/);

    storedMax = Number.POSITIVE_INFINITY;
    await a.testConditions(record);
    // Two placeholders precede the rounds of each attempt.
    assert.equal(stored.size, 2 + 2 + 10);
  });
});

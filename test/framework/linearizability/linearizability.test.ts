import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Prng } from "../../../src/lib/testing/prng.ts";
import type { RegisterCall, RegisterOp, RegisterResult, SeenKey } from "./history.ts";
import { checkLinearizable } from "./linearizability.ts";

const never = Number.POSITIVE_INFINITY;

function call(
  startMs: number,
  endMs: number,
  op: RegisterOp,
  result: RegisterResult | undefined,
): RegisterCall {
  return { client: 1, op, startMs, endMs, result };
}

const put = (startMs: number, endMs: number, value: string) =>
  call(startMs, endMs, { kind: "put", value }, endMs === never ? undefined : { kind: "put" });
const get = (startMs: number, endMs: number, seen: SeenKey | undefined) =>
  call(startMs, endMs, { kind: "get" }, { kind: "get", seen });
const remove = (startMs: number, endMs: number, deleted: boolean) =>
  call(startMs, endMs, { kind: "delete" }, { kind: "delete", deleted });
const cas = (
  startMs: number,
  endMs: number,
  expected: string | undefined,
  value: string,
  succeeded: boolean,
) => call(startMs, endMs, { kind: "cas", expected, value }, { kind: "cas", succeeded });

const verdict = (...calls: RegisterCall[]) => checkLinearizable(calls).kind;

describe("calls to one key", () => {
  it("are linearizable when sequential", () => {
    const calls = [
      get(0, 1, undefined),
      put(2, 3, "a"),
      get(4, 5, { value: "a", version: 1 }),
      cas(6, 7, "a", "b", true),
      cas(8, 9, "a", "c", false),
      get(10, 11, { value: "b", version: 2 }),
      remove(12, 13, true),
      remove(14, 15, false),
      get(16, 17, undefined),
    ];
    assert.equal(verdict(...calls), "linearizable");
  });

  it("are not linearizable with a stale read, a phantom value, or a lost or duplicated write", () => {
    assert.equal(verdict(put(0, 1, "a"), get(2, 3, undefined)), "impossible");
    assert.equal(
      verdict(put(0, 1, "a"), put(2, 3, "b"), get(4, 5, { value: "a", version: 1 })),
      "impossible",
    );
    assert.equal(verdict(get(0, 1, { value: "x", version: 1 })), "impossible");
    assert.equal(verdict(put(0, 1, "a"), get(2, 3, { value: "a", version: 2 })), "impossible");
    assert.equal(verdict(put(0, 1, "a"), remove(2, 3, false)), "impossible");
    assert.equal(verdict(cas(0, 5, undefined, "a", true), cas(1, 6, undefined, "b", true)), "impossible");
  });

  it("may take effect in any order while they overlap", () => {
    const calls = [put(0, 10, "a"), put(1, 9, "b"), get(2, 8, { value: "a", version: 1 })];
    assert.equal(verdict(...calls, get(11, 12, { value: "b", version: 2 })), "linearizable");
    assert.equal(verdict(...calls, get(11, 12, { value: "a", version: 2 })), "impossible");
  });

  it("with an unknown outcome may take effect late or never", () => {
    const lost = put(0, never, "a");
    assert.equal(verdict(lost, get(5, 6, undefined)), "linearizable");
    assert.equal(verdict(lost, get(5, 6, undefined), get(7, 8, { value: "a", version: 1 })), "linearizable");
    assert.equal(verdict(lost, get(5, 6, { value: "a", version: 1 }), get(7, 8, undefined)), "impossible");
  });

  it("with an unknown outcome are checked efficiently in large numbers", () => {
    const lost = Array.from({ length: 40 }, (_, i) => put(i, never, `lost${i}`));
    const later = [get(50, 51, { value: "lost7", version: 9 }), put(52, 53, "a"), put(54, 55, "b")];
    const result = checkLinearizable([...lost, ...later, get(60, 61, { value: "b", version: 31 })]);
    assert.equal(result.kind, "linearizable");
    assert.ok(result.configurations < 10_000, `${result.configurations} configurations`);
    assert.equal(verdict(...lost, ...later, get(60, 61, { value: "b", version: 43 })), "impossible");
  });

  it("get the same verdict as a brute-force search", () => {
    for (let seed = 1; seed <= 800; seed++) {
      const random = new Prng(seed);
      const calls = randomCalls(random).map((one) =>
        // In every second history, half of the writes have an unknown outcome.
        seed % 2 === 0 || random.chance(0.5) || one.op.kind === "get"
          ? one
          : { ...one, endMs: never, result: undefined },
      );
      const expected = canBeOrdered(calls) ? "linearizable" : "impossible";
      assert.equal(checkLinearizable(calls).kind, expected, `seed ${seed}`);
    }
  });
});

/**
 * Generates a short linearizable history and, in half of the cases, replaces one call with an arbitrary read.
 */
function randomCalls(random: Prng): RegisterCall[] {
  let state: SeenKey | undefined;
  const write = (value: string) => {
    state = { value, version: (state?.version ?? 0) + 1 };
  };
  const nextCall = (startMs: number, endMs: number, value: string): RegisterCall => {
    switch (random.below(4)) {
      case 0:
        return get(startMs, endMs, state);
      case 1:
        write(value);
        return put(startMs, random.chance(0.2) ? never : endMs, value);
      case 2: {
        const existed = state !== undefined;
        state = undefined;
        return remove(startMs, endMs, existed);
      }
      default: {
        const expected = random.chance(0.7) ? state?.value : "other";
        const succeeded = expected === state?.value;
        if (succeeded) write(value);
        return cas(startMs, endMs, expected, value, succeeded);
      }
    }
  };

  const calls: RegisterCall[] = [];
  for (let i = 0; i < 7; i++) {
    const at = i * 10 + random.below(10);
    calls.push(nextCall(at - random.below(25), at + random.below(25), `v${i}`));
  }

  if (random.chance(0.5)) {
    const at = random.below(calls.length);
    calls[at] = get(at * 10, at * 10 + 5, random.chance(0.5) ? undefined : { value: "v1", version: 1 });
  }
  return calls;
}

/** Checks linearizability by trying all orders. */
function canBeOrdered(calls: readonly RegisterCall[]): boolean {
  const search = (left: readonly RegisterCall[], state: SeenKey | undefined): boolean => {
    if (left.every(({ result }) => result === undefined)) return true;
    const firstEnd = Math.min(...left.map(({ endMs }) => endMs));
    return left.some((one) => {
      if (one.startMs > firstEnd) return false;
      const after = apply(state, one);
      return (
        after !== "impossible" &&
        search(
          left.filter((other) => other !== one),
          after,
        )
      );
    });
  };
  return search(calls, undefined);
}

function apply(state: SeenKey | undefined, { op, result }: RegisterCall): SeenKey | undefined | "impossible" {
  const written = (value: string) => ({ value, version: (state?.version ?? 0) + 1 });
  if (op.kind === "put") return written(op.value);
  if (op.kind === "delete") {
    const agrees = result?.kind !== "delete" || result.deleted === (state !== undefined);
    return agrees ? undefined : "impossible";
  }
  if (op.kind === "get") {
    const agrees = result?.kind !== "get" || JSON.stringify(result.seen) === JSON.stringify(state);
    return agrees ? state : "impossible";
  }
  const holds = state?.value === op.expected;
  if (result?.kind === "cas" && result.succeeded !== holds) return "impossible";
  return holds ? written(op.value) : state;
}

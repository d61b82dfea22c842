import assert from "node:assert/strict";
import { it } from "node:test";
import { Random } from "../../../test/framework/random.ts";
import { randomSeed } from "../../lib/testing/random-seed.ts";
import { AuthState, sortedByBytes } from "./auth-state.ts";

it("lists roles in byte order, and leaves an earlier list unchanged", () => {
  const seed = randomSeed();
  const random = new Random(seed);
  const state = new AuthState();
  const names = new Set<string>();
  const lists: [actual: readonly string[], expected: string[]][] = [];

  // UTF-16 orders the last two differently.
  const letter = () => random.pick(["a", "b", "\uffee", "\u{1f600}"]);
  for (let count = 0; count < 300; count++) {
    const name = letter() + letter();
    if (random.chance(0.6)) {
      state.putRole({ name, permissions: [] });
      names.add(name);
    } else {
      state.deleteRole(name);
      names.delete(name);
    }
    if (random.chance(0.3)) lists.push([state.roleNames(), sortedByBytes([...names])]);
  }

  for (const [actual, expected] of lists) assert.deepEqual(actual, expected, `seed ${seed}`);
});

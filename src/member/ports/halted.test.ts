import assert from "node:assert/strict";
import { it } from "node:test";
import { configFromObject } from "../../config/from-object.ts";
import { silentLogger, withStatus } from "../../lib/logger.ts";
import { announceHalt } from "./halted.ts";

/** Returns the states that the halt reports to the service manager. */
function statesAfter(halt: { readonly lacksOnlySpace?: true }): string[] {
  const states: string[] = [];
  const logger = withStatus(silentLogger, {
    waiting: () => states.push("waiting"),
    halted: () => states.push("halted"),
    working: (_text, step) => step(),
    problem() {},
  });

  const member = { config: configFromObject({}), logger, peers: [] };
  announceHalt(member, { error: new Error("failed"), forMs: 1000, ...halt });
  return states;
}

it("keeps the service manager waiting for disk space, but not for a repair by an operator", () => {
  assert.deepEqual(statesAfter({ lacksOnlySpace: true }), ["waiting"]);
  assert.deepEqual(statesAfter({}), ["halted"]);
});

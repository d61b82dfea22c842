import assert from "node:assert/strict";
import { it } from "node:test";
import { methodNameOf } from "../e2e/load/limits/call.ts";
import { cases } from "../e2e/load/limits/cases.ts";
import { methods } from "../e2e/load/limits/fixture.ts";

it("every method has a case in e2e/load/limits/cases.ts with its most expensive request", () => {
  assert.deepEqual(new Set(cases.map(methodNameOf)), new Set(methods.keys()));
});

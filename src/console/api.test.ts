import assert from "node:assert/strict";
import { it } from "node:test";
import { errors, goStatusText } from "../errors/table.ts";
import { txnResponseTooLarge } from "../mvcc/read/txn-reads.ts";
import { failure, loginRequired, parseReason } from "./api.ts";

it("prompts for a login when the token is missing or invalid, but not when permission is denied", () => {
  let prompts = 0;
  loginRequired.handle = () => prompts++;
  const { userEmpty, invalidAuthToken, authOldRevision, permissionDenied } = errors;
  for (const error of [userEmpty, invalidAuthToken, authOldRevision]) {
    prompts = 0;
    failure({ code: "invalid_argument", message: error.text });
    // A watch reports its error in this format.
    failure({ message: goStatusText(error()) });
    assert.equal(prompts, 2, error.text);
  }
  prompts = 0;
  failure({ code: "permission_denied", message: permissionDenied.text });
  assert.equal(prompts, 0);
});

it("recognizes the server's response size error, so that an import retries with a smaller batch", () => {
  const code = "resource_exhausted";
  assert.ok(failure({ code, message: txnResponseTooLarge().message }).isTooLarge);
  assert.ok(!failure({ code, message: errors.noSpace.text }).isTooLarge);
});

it("maps the server's texts to the same reasons as the server", () => {
  const found = Object.entries(errors).filter(([, { text }]) => parseReason(text) !== undefined);
  for (const [reason, { text }] of found) assert.equal(parseReason(text), reason);
  assert.equal(found.length, 6);
});

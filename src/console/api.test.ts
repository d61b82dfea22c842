import assert from "node:assert/strict";
import { it } from "node:test";
import { errors, goStatusText } from "../errors/table.ts";
import { failure, loginWanted } from "./api.ts";

it("prompts for a login when the token is missing or invalid, but not when permission is denied", () => {
  let asked = 0;
  loginWanted.handle = () => asked++;
  const { userEmpty, invalidAuthToken, authOldRevision, permissionDenied } = errors;
  for (const refusal of [userEmpty, invalidAuthToken, authOldRevision]) {
    asked = 0;
    failure({ code: "invalid_argument", message: refusal.text });
    // A watch reports its error in this format.
    failure({ message: goStatusText(refusal()) });
    assert.equal(asked, 2, refusal.text);
  }
  asked = 0;
  failure({ code: "permission_denied", message: permissionDenied.text });
  assert.equal(asked, 0);
});

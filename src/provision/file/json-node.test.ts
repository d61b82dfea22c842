import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { JsonNode } from "./json-node.ts";

function accepts(read) {
  try {
    read();
    return true;
  } catch {
    return false;
  }
}

describe("a map that is skipped", () => {
  it("has the syntax of JSON.parse after any change of one character, a trailing comma aside", () => {
    const valid = '[{ "key":"a", "version" :-1.5e3,\n"more":true}]';
    for (let at = 0; at < valid.length; at++) {
      // The content of a string is checked only when it is read.
      const isInString = valid.slice(0, at).split('"').length % 2 === 0;
      if (isInString) continue;

      for (const inserted of ["", ...'{}[]",:\\ \t\f\u00a001.-e']) {
        for (const removedCount of [0, 1]) {
          const json = valid.slice(0, at) + inserted + valid.slice(at + removedCount);
          const isAccepted = accepts(() => new JsonNode({ name: "file" }, json).checkIsWholeText());
          assert.equal(
            isAccepted,
            accepts(() => JSON.parse(json.replace(/(?<![[{]),\s*(?=[\]}])/, ""))),
            json,
          );
        }
      }
    }
  });
});

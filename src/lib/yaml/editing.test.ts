import assert from "node:assert/strict";
import { it } from "node:test";
import { parse, parseDocument } from "yaml";
import { editedText } from "./editing.ts";

it("keeps an empty block scalar empty, and its comment a comment", () => {
  for (const indicator of ["|", ">", "|-"]) {
    const text = editedText(parseDocument(`a:\n  b: ${indicator} # note\n  c: d\n`), "file");
    assert.deepEqual(parse(text), { a: { b: "", c: "d" } });
    assert.match(text, /# note/);
  }
});

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { textTable } from "./text-table.ts";

describe("textTable", () => {
  it("sizes columns to their longest cell and centres the headers", () => {
    const rows = [["b51e1c1d", "8", "57 kB"]];
    assert.equal(
      textTable(["hash", "revision", "total size"], rows, { align: "right" }),
      [
        "┌──────────┬──────────┬────────────┐",
        "│   HASH   │ REVISION │ TOTAL SIZE │",
        "├──────────┼──────────┼────────────┤",
        "│ b51e1c1d │        8 │      57 kB │",
        "└──────────┴──────────┴────────────┘",
        "",
      ].join("\n"),
    );
  });

  it("left-aligns rows by default", () => {
    assert.match(textTable(["name"], [["a"], ["bcdef"]]), /│ a {5}│\n│ bcdef │/);
  });
});

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { unlinkOmitted } from "../../scripts/docs/links.ts";

const packed = (text: string) =>
  unlinkOmitted("docs/clients/a.md", text, (file) => file === "docs/clients/b.md");

describe("a document in the npm package", () => {
  it("names an omitted file instead of linking to it", () => {
    const [body, note] = packed("See [b](b.md), and [`--tls`\nflags](../tls.md#flags).").split("\n---\n");
    assert.equal(body, "See [b](b.md), and `--tls`\nflags (`docs/tls.md`).");
    assert.match(note!, /repository/);
  });

  it("keeps other links, images and code", () => {
    const text = "[b](b.md#c) [d](#d) [e](https://etcd.io) ![f](f.png) `g[0](h)`\n```js\ni[0](j);\n```\n";
    assert.equal(packed(text), text);
  });
});

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { keyJson, textJson } from "./json-text.ts";

const formatted = (...bytes: number[]): unknown => JSON.parse(keyJson(Uint8Array.from(bytes)));
const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text);

describe("keys in an audit log", () => {
  it("are strings if they are valid UTF-8", () => {
    for (const key of ["/a/b", 'a "quoted" \\ key', "Schlüssel\n", "\u0000", "\ufeffmark"]) {
      assert.equal(JSON.parse(keyJson(bytesOf(key))), key);
    }
  });

  it("are base64 otherwise", () => {
    assert.deepEqual(formatted(0xff, 0x00, 0x41), { base64: "/wBB", bytes: 3 });
    assert.deepEqual(formatted(0x41, 0xc3), { base64: "QcM=", bytes: 2 });
  });

  it("are truncated when long, with the original length appended", () => {
    assert.equal(JSON.parse(keyJson(bytesOf("k".repeat(5000)))), `${"k".repeat(1024)}… (5000 bytes)`);
    assert.match(JSON.parse(keyJson(bytesOf(`k${"ü".repeat(2000)}`))), /^kü{511}… \(4001 bytes\)$/);
    assert.equal(JSON.parse(textJson("n".repeat(2000))), `${"n".repeat(1024)}… (2000 characters)`);
  });
});

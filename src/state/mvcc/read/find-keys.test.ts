import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { finish } from "../../../lib/steps.ts";
import { storeFixture } from "../testing/fixture.ts";
import type { FindRequest } from "./find-keys.ts";

const everything = { from: "", to: undefined };

function findIn(
  fixture: ReturnType<typeof storeFixture>,
  substring: string,
  more: Partial<FindRequest> = {},
) {
  const request = { span: everything, substring, limit: 1000, scannedMax: 1000, ...more };
  return finish(fixture.store.findKeys(request));
}

describe("findKeys", () => {
  it("finds live keys in overlay and backend, case-insensitively", () => {
    const fixture = storeFixture();
    for (const key of ["/pods/Web-1", "/pods/db", "web", "/x/web/y", "gone-web"]) fixture.put(key);
    fixture.flush();
    fixture.put("/new/WEB");
    fixture.remove("gone-web");
    const found = findIn(fixture, "web");
    assert.deepEqual(found.keys, ["/new/WEB", "/pods/Web-1", "/x/web/y", "web"]);
    assert.equal(found.next, undefined);
    assert.equal(found.scanned, 5);
    assert.deepEqual(findIn(fixture, "web", { span: { from: "/p", to: "/q" } }).keys, ["/pods/Web-1"]);
  });

  it("searches values on request, also in the past", () => {
    const fixture = storeFixture();
    fixture.put("a", "a Needle");
    fixture.put("needle", "hay");
    fixture.flush();
    fixture.put("b", "needles");
    fixture.put("a", "hay");
    assert.deepEqual(findIn(fixture, "needle").keys, ["needle"]);
    assert.deepEqual(findIn(fixture, "needle", { inValues: true }).keys, ["b", "needle"]);

    const request = { span: everything, substring: "needle", limit: 9, scannedMax: 9, inValues: true };
    assert.deepEqual(finish(fixture.store.findKeys(request, 3)).keys, ["a", "needle"]);
  });

  it("limits the bytes of values that one call and one step search", () => {
    const fixture = storeFixture();
    for (let n = 10; n < 30; n++) fixture.put(String(n), "x".repeat(1024 * 1024));
    assert.equal(findIn(fixture, "needle", { inValues: true }).next, "26");

    const request = { span: everything, substring: "needle", limit: 9, scannedMax: 1, inValues: true };
    assert.ok([...fixture.store.findKeys(request)].length >= 30);
  });

  it("treats the substring literally", () => {
    const fixture = storeFixture();
    const keys = ["a.b", "axb", "\\d", "7", "[x]", "\xe0", "\xc0", "two\nlines"];
    for (const key of keys) fixture.put(key);
    for (const [substring, expected] of [
      [".", "a.b"],
      ["\\d", "\\d"],
      ["[X", "[x]"],
      ["\xe0", "\xe0"],
      ["o\nl", "two\nlines"],
    ] as const) {
      assert.deepEqual(findIn(fixture, substring).keys, [expected], JSON.stringify(substring));
    }
  });

  it("limits a page of long keys by size, like listLevel", () => {
    const fixture = storeFixture();
    const keys = ["a", "b", "c"].map((name) => name + "-".repeat(400_000));
    for (const key of keys) fixture.put(key);
    const found = findIn(fixture, "-");
    assert.deepEqual([found.keys.length, found.scanned, found.next === keys[2]], [2, 2, true]);
    const request = { span: everything, prefixLength: 0, separator: "/", limit: 10, count: false };
    const level = finish(fixture.store.listLevel(request, 0));
    assert.deepEqual([level.entries.length, level.next === keys[2]], [2, true]);
  });

  it("stops at the result or scan limit and resumes from there", () => {
    const fixture = storeFixture();
    const keys = Array.from({ length: 1000 }, (_, i) => `key/${String(i).padStart(4, "0")}`);
    for (const key of keys) fixture.put(key);
    fixture.flush();
    for (const bounds of [{ limit: 7 }, { scannedMax: 90 }]) {
      const found: string[] = [];
      let from: string | undefined = "";
      let scanned = 0;
      while (from !== undefined) {
        const page = findIn(fixture, "5", { span: { from, to: undefined }, ...bounds });
        assert.ok(page.keys.length <= 7 || page.scanned <= 90);
        found.push(...page.keys);
        scanned += page.scanned;
        from = page.next;
      }
      assert.deepEqual(
        found,
        keys.filter((key) => key.includes("5")),
      );
      assert.equal(scanned, keys.length);
    }
  });
});

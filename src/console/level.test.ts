import assert from "node:assert/strict";
import { it } from "node:test";
import { nameOf } from "./level.ts";

it("names every key in a level, including one that ends in a slash", () => {
  const name = (key: string, prefix: string) => nameOf({ key }, prefix);
  assert.equal(name("/a/b", "/a/"), "b");
  assert.equal(name("/a/", "/a/"), "a/");
  assert.equal(name("a/", "a/"), "a/");
  assert.equal(name("/", "/"), "/");
  assert.equal(name("//", "//"), "/");
});

import assert from "node:assert/strict";
import { it } from "node:test";
import { keysLink, parseKeysPath } from "./keys-link.ts";

it("parses the links that it creates, whatever the key contains", () => {
  for (const key of ["", "/a/", "a?prefix", "?revision=3", "\xff?"]) {
    for (const isPrefix of [false, true]) {
      for (const revision of [0, 12]) {
        const target = { key, isPrefix, revision };
        assert.deepEqual(parseKeysPath(keysLink(target).slice("#/keys/".length)), target);
      }
    }
  }
});

it("takes any other question mark for part of the key", () => {
  for (const key of ["why?", "a?b=1"]) assert.equal(parseKeysPath(key).key, key);
});

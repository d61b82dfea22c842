import assert from "node:assert/strict";
import { it } from "node:test";
import { isLoopback } from "./loopback.ts";

it("recognizes a loopback host in every notation", () => {
  const ipv6 = ["::1", "[::1]", "0:0:0:0:0:0:0:1", "::ffff:127.0.0.1", "[::ffff:7f01:203]"];
  for (const host of ["localhost", "LocalHost", "127.0.0.1", "127.255.0.9", ...ipv6])
    assert.equal(isLoopback(host), true, host);
});

it("does not take a similar name or address for loopback", () => {
  const names = ["", "127.example.com", "127.0.0.1.example.com", "localhost.example.com"];
  for (const host of [...names, "0.0.0.0", "128.0.0.1", "::", "::10", "::ffff:10.0.0.1"])
    assert.equal(isLoopback(host), false, host);
});

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { parseEndpoint } from "./endpoint.ts";

/** Endpoint, dial address, server name, `:authority`, target and TLS mode, as clientv3 3.7.4 parses them. */
const table = [
  ["10.0.0.1:2379", "tcp 10.0.0.1:2379", "10.0.0.1", "10.0.0.1:2379", "10.0.0.1:2379", "if-configured"],
  ["http://a:1", "tcp a:1", "a", "a:1", "a:1", "never"],
  ["https://[::1]:1/x", "tcp [::1]:1", "::1", "[::1]:1", "[::1]:1/x", "always"],
  ["https://a.test.:1", "tcp a.test.:1", "a.test", "a.test:1", "a.test.:1", "always"],
  ["[fe80::1%eth0]:1", "tcp [fe80::1%eth0]:1", "fe80::1", "[fe80::1]:1", "[fe80::1%eth0]:1", "if-configured"],
  ["unix:a.sock", "unix a.sock", "a.sock", "a.sock", "a.sock", "if-configured"],
  ["unix:///run/e/a.sock", "unix /run/e/a.sock", "a.sock", "a.sock", "/run/e/a.sock", "if-configured"],
  ["unixs://localhost:23", "unix localhost:23", "localhost", "localhost:23", "localhost:23", "always"],
  [
    "unixs:/run/localhost:23",
    "unix /run/localhost:23",
    "localhost",
    "localhost:23",
    "/run/localhost:23",
    "always",
  ],
] as const;

describe("parseEndpoint", () => {
  it("accepts an IPv6 zone with or without URL escaping", () => {
    for (const text of ["[fe80::1%eth0]:1", "http://[fe80::1%25eth0]:1", "http://[fe80::1%eth0]:1"]) {
      assert.deepEqual(parseEndpoint(text).address, { host: "fe80::1%eth0", port: 1 });
    }
  });

  for (const [text, ...expected] of table) {
    it(`parses ${text}`, () => {
      const { dialAddress, serverName, authority, target, tls } = parseEndpoint(text);
      assert.deepEqual([dialAddress, serverName, authority, target, tls], expected);
    });
  }
});

import assert from "node:assert/strict";
import { it } from "node:test";
import { loadConfig } from "../../config/load.ts";
import { keyDenialOf } from "./unused-password.ts";

async function deniedWith(...args: string[]) {
  const loaded = await loadConfig({ args, env: { ETCD_ROOT_PASSWORD: "hush" }, readFile: () => "" });
  assert.equal(loaded.kind, "config");
  const denialOf = keyDenialOf(loaded.config, { wasEverEnabled: false })!;
  return (address: string, secure = false) => denialOf({ address, secure }) !== undefined;
}

it("an unused root password denies only callers that may be on another host", async () => {
  const isDenied = await deniedWith();
  for (const address of ["198.51.100.7:4000", "[2001:db8::7]:4000", ":undefined"])
    assert.ok(isDenied(address) && isDenied(address, true), address);
  for (const address of ["127.0.0.1:4000", "[::1]:4000", "/run/etcd.sock", "socket:2379", "internal"])
    assert.ok(!isDenied(address), address);
});

it("a listener that requires client certificates is exempt from it", async () => {
  const isDenied = await deniedWith("--client-cert-auth", "--trusted-ca-file=ca.crt");
  assert.ok(!isDenied("198.51.100.7:4000", true));
  assert.ok(isDenied("198.51.100.7:4000"));
});

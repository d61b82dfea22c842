import assert from "node:assert/strict";
import { it } from "node:test";
import { silentLogger } from "../../lib/logger.ts";
import { createHostCheck } from "./host-whitelist.ts";

function appFor(allowed: readonly string[], secure = false): (host?: string) => Response | undefined {
  const check = createHostCheck(allowed, silentLogger);
  return (host) => check(new Map(host === undefined ? [] : [["host", host]]), { address: "", secure });
}

const request = async (app: ReturnType<typeof appFor>, host?: string) => app(host) ?? new Response("ok");

it("rejects hosts that are not whitelisted, with etcd's text", async () => {
  const app = appFor(["localhost", "::1"]);
  for (const host of ["localhost", "localhost:2379", "[::1]:2379"]) {
    assert.equal((await request(app, host)).status, 200, host);
  }
  const rejected = await request(app, "evil.example:2379");
  assert.equal(rejected.status, 421);
  assert.equal(
    await rejected.text(),
    "\netcd received your request, but the Host header was unrecognized.\n\n" +
      "To fix this, choose one of the following options:\n" +
      "- Enable TLS, then any HTTPS request will be allowed.\n" +
      "- Add the hostname you want to use to the whitelist in settings.\n" +
      '  - e.g. etcd --host-whitelist "evil.example"\n\n' +
      'This requirement has been added to help prevent "DNS Rebinding" attacks (CVE-2018-5702).\n\n',
  );
});

it("compares a value that is not host:port verbatim, and rejects a missing host", async () => {
  const app = appFor(["localhost", "::1", "fe80::1%eth0"]);
  for (const host of ["::1", "[fe80::1%eth0]:1", "localhost:", "localhost:x"]) {
    assert.equal((await request(app, host)).status, 200, host);
  }
  for (const host of ["[::1]", "localhost:1:", ":1", "", "localhost/", undefined]) {
    assert.equal((await request(app, host)).status, 421, host);
  }
});

it("allows every host by default and over TLS", async () => {
  for (const app of [appFor(["*"]), appFor([]), appFor(["localhost"], true)]) {
    assert.equal((await request(app, "evil.example")).status, 200);
  }
});

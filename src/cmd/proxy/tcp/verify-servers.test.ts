import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { createServer, type Server } from "node:tls";
import { silentLogger } from "../../../lib/testing/silent-logger.ts";
import { TestCa } from "../../../transport/testing/test-ca.ts";
import { verifiedServers } from "./verify-servers.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-gateway-"));
const listening: Server[] = [];
after(() => {
  for (const server of listening) server.close();
  rmSync(dir, { recursive: true });
});

async function serverWith(ca: TestCa, name: string, host = "127.0.0.1") {
  const { cert, key } = await ca.issue({ dns: [name] });
  const server = createServer({ cert, key }, (socket) => socket.on("error", () => {}).end());
  listening.push(server);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return { host, port: (server.address() as AddressInfo).port, priority: 0, weight: 0 };
}

it("keeps only the discovered servers with a trusted certificate for the domain or their host", async () => {
  const [trusted, other] = [await TestCa.create("trusted"), await TestCa.create("other")];
  const trust = { caFile: join(dir, "ca.pem"), domain: "example.test" };
  writeFileSync(trust.caFile, trusted.cert);
  const valid = [
    await serverWith(trusted, "example.test"),
    await serverWith(trusted, "localhost", "localhost"),
  ];
  const invalid = [await serverWith(other, "example.test"), await serverWith(trusted, "elsewhere.test")];
  assert.deepEqual(await verifiedServers([...invalid, ...valid], trust, silentLogger), valid);
  await assert.rejects(verifiedServers(invalid, trust, silentLogger), /no endpoint found in example\.test/);
  const missing = { ...trust, caFile: join(dir, "missing.pem") };
  await assert.rejects(verifiedServers(valid, missing, silentLogger), /missing\.pem/);
});

/** The key exchanges, cipher suites and session tickets that etcd offers by default. */
import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { after, before, describe, it, type TestContext } from "node:test";
import { type ConnectionOptions, createSecureContext, createServer, type TlsOptions } from "node:tls";
import { type CertificateSpec, TestCa } from "../testing/test-ca.ts";
import { connectVerified, verified } from "./connect-verified.ts";
import { loadMaterial } from "./load-material.ts";
import { TlsDir, TlsPort } from "./testing/tls-fixtures.ts";
import type { TlsSettings } from "./tls-settings.ts";

const host = { dns: ["localhost"], ips: ["127.0.0.1"] };
const onlyHybrid = { ecdhCurve: "X25519MLKEM768" };
const isDeno = "deno" in process.versions;

let dir: TlsDir;
let root: TestCa;

before(async () => {
  dir = await TlsDir.create();
  root = await TestCa.create("root");
});
after(() => dir?.remove());

function hasHybrid(): boolean {
  try {
    createSecureContext(onlyHybrid);
    return true;
  } catch {
    return false;
  }
}

async function issueServer(spec: CertificateSpec = {}): Promise<void> {
  await dir.putPair("server", await root.issue({ ...host, ...spec }));
}

async function openPort(t: TestContext, changes: Partial<TlsSettings> = {}): Promise<TlsPort> {
  const port = await TlsPort.open(dir.settings(changes));
  t.after(() => port.close());
  return port;
}

/** Resolves once a client has verified a server with the given options. */
async function handshake(
  t: TestContext,
  serverOptions: TlsOptions,
  options: ConnectionOptions,
): Promise<void> {
  const server = createServer(serverOptions, (socket) => socket.on("error", () => {}).resume());
  t.after(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");

  const { port } = server.address() as AddressInfo;
  const socket = connectVerified({ ...options, host: "127.0.0.1", port, ca: root.cert });
  await once(socket, verified).finally(() => socket.destroy());
}

describe("the hybrid key exchange", {
  skip: (isDeno || !hasHybrid()) && "the runtime cannot select this group",
}, () => {
  it("is accepted by a port, also after a rotation", async (t) => {
    await issueServer({ organization: "first" });
    const port = await openPort(t);
    assert.equal((await port.attempt({ ca: root.cert, ...onlyHybrid })).organization, "first");

    await issueServer({ organization: "second" });
    assert.equal((await port.attempt({ ca: root.cert, ...onlyHybrid })).organization, "second");
  });

  it("is not required of a client", async (t) => {
    await issueServer();
    const port = await openPort(t);
    for (const ecdhCurve of ["X25519", "P-256", "P-384", "P-521"])
      assert.equal(
        (await port.attempt({ ca: root.cert, ecdhCurve })).response,
        "secure anonymous",
        ecdhCurve,
      );
  });

  it("is offered by a member and by a client", async (t) => {
    await issueServer();
    const server = { ...(await root.issue(host)), ...onlyHybrid };
    await handshake(t, server, (await loadMaterial(dir.settings())).client);
    await handshake(t, server, {});
  });
});

describe("TLS 1.2", { skip: isDeno && "Deno cannot select groups or cipher suites" }, () => {
  it("lets a client verify a P-521 certificate, such as etcd generates", async (t) => {
    await issueServer({ keyType: "P-521" });
    const { server } = await loadMaterial(dir.settings({ maxVersion: "TLSv1.2" }));
    await handshake(t, server, {});
  });

  it("has RSA key exchange only if it is configured", async (t) => {
    await issueServer({ keyType: "RSA" });
    const responseTo = async (port: TlsPort, ciphers: string) =>
      (await port.attempt({ ca: root.cert, maxVersion: "TLSv1.2", ciphers })).response;

    const port = await openPort(t);
    assert.equal(await responseTo(port, "AES128-GCM-SHA256:AES256-GCM-SHA384:AES128-SHA"), undefined);
    for (const ciphers of ["ECDHE-RSA-AES256-GCM-SHA384", "ECDHE-RSA-AES128-SHA"])
      assert.equal(await responseTo(port, ciphers), "secure anonymous", ciphers);

    const configured = await openPort(t, { cipherSuites: ["AES128-GCM-SHA256"] });
    assert.equal(await responseTo(configured, "AES128-GCM-SHA256"), "secure anonymous");
  });
});

describe("a port without client certificates", {
  skip: isDeno && "Deno's client cannot resume a given session",
}, () => {
  for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
    it(`resumes a ${maxVersion} session until its certificate is replaced`, async (t) => {
      await issueServer({ organization: "first" });
      const port = await openPort(t);
      const { session } = await port.attempt({ ca: root.cert, maxVersion });
      assert.ok(session !== undefined);
      assert.equal((await port.attempt({ ca: root.cert, maxVersion, session })).isResumed, true);

      await issueServer({ organization: "second" });
      const { isResumed, organization } = await port.attempt({ ca: root.cert, maxVersion, session });
      assert.deepEqual({ isResumed, organization }, { isResumed: false, organization: "second" });
    });
  }
});

import assert from "node:assert/strict";
import { stat, utimes } from "node:fs/promises";
import { after, before, describe, it } from "node:test";
import { connect, type TLSSocket } from "node:tls";
import { eventually } from "../../lib/testing/eventually.ts";
import { RawClient } from "../testing/raw-client.ts";
import { type Issued, TestCa } from "../testing/test-ca.ts";
import { TlsDir, TlsPort } from "./testing/tls-fixtures.ts";
import type { TlsSettings } from "./tls-settings.ts";

const isDeno = "deno" in process.versions;
const generic = "tls: failed to verify certificate: x509: certificate signed by unknown authority";
const host = { dns: ["localhost"], ips: ["127.0.0.1"] };

let dir: TlsDir;
let authority: TestCa;
let client: Issued;

before(async () => {
  dir = await TlsDir.create();
  authority = await TestCa.create();
  client = await authority.issue({ commonName: "alice", ...host });
  await dir.put("ca.crt", authority.cert);
  await dir.putPair("server", await authority.issue({ organization: "one", ...host }));
});
after(() => dir?.remove());

const credentials = ({ cert, key }: Issued) => ({ ca: authority.cert, cert, key });
const mutual = (changes: Partial<TlsSettings> = {}) =>
  dir.settings({ trustedCaFile: dir.path("ca.crt"), clientCertAuth: true, ...changes });

async function withPort(settings: TlsSettings, run: (port: TlsPort) => Promise<void>): Promise<void> {
  const port = await TlsPort.open(settings);
  try {
    await run(port);
  } finally {
    port.close();
  }
}

/** Waits for a logged rejection and asserts that it is the only one. */
async function rejection(port: TlsPort) {
  await eventually("a rejection in the log", () => port.rejections.length > 0);
  assert.equal(port.rejections.length, 1);
  return port.rejections[0]!;
}

describe("a port with TLS", () => {
  it("accepts clients without certificates if it requires none", async () => {
    await withPort(dir.settings(), async (port) => {
      assert.equal((await port.attempt({ ca: authority.cert })).response, "secure anonymous");
      assert.equal((await port.attempt(credentials(client))).response, "secure anonymous");
    });
  });

  it("exposes the common name only with clientCertAuth", async () => {
    await withPort(mutual(), async (port) => {
      assert.equal((await port.attempt(credentials(client))).response, "secure alice");
    });
    await withPort(mutual({ clientCertAuth: false }), async (port) => {
      assert.equal((await port.attempt(credentials(client))).response, "secure anonymous");
    });
  });

  it("logs a client that presents no certificate", async () => {
    await withPort(mutual(), async (port) => {
      const { response } = await port.attempt({ ca: authority.cert, servername: "localhost" });
      assert.equal(response, undefined);
      const line = await rejection(port);
      assert.equal(line.level, "warn");
      assert.equal(line.msg, "rejected connection on client endpoint");
      assert.equal(line["error"], "tls: client didn't provide a certificate");
      assert.match(String(line["remote-addr"]), /^127\.0\.0\.1:\d+$/);
      if (!isDeno) assert.equal(line["server-name"], "localhost");
    });
  });

  it('sends the "certificate required" alert after the first client without a certificate', async () => {
    await withPort(mutual(), async (port) => {
      const bare = { ca: authority.cert };
      assert.equal((await port.attempt(bare)).response, undefined);
      for (let i = 0; i < 2; i++) {
        assert.match((await port.attempt(bare)).error ?? "", /CERTIFICATE_REQUIRED/);
        assert.equal((await port.attempt(credentials(client))).response, "secure alice");
      }
      // etcd accepts this certificate but the runtimes do not, so it may be rejected once, and never again.
      const any = credentials(await authority.issue({ commonName: "any", usage: "any" }));
      await port.attempt(any);
      for (let i = 0; i < 2; i++) {
        assert.equal((await port.attempt(any)).response, "secure any");
        assert.equal((await port.attempt(bare)).response, undefined);
      }
    });
  });

  it("logs the certificate error and the remote address", async () => {
    const untrusted = await (await TestCa.create("untrusted")).issue({ commonName: "bob" });
    const expired = await authority.issue({ commonName: "bob", fromDays: -9, untilDays: -1 });
    const early = await authority.issue({ commonName: "bob", fromDays: 1 });
    const serverOnly = await authority.issue({ commonName: "bob", usage: "server" });
    const cases: [Issued, string][] = [
      [untrusted, generic],
      [expired, "tls: failed to verify certificate: x509: certificate has expired or is not yet valid"],
      [early, "tls: failed to verify certificate: x509: certificate has expired or is not yet valid"],
      [
        serverOnly,
        "tls: failed to verify certificate: x509: certificate specifies an incompatible key usage",
      ],
    ];
    for (const [certificate, text] of cases) {
      await withPort(mutual(), async (port) => {
        assert.equal((await port.attempt(credentials(certificate))).response, undefined);
        const line = await rejection(port);
        assert.equal(line["error"], text);
        assert.match(String(line["remote-addr"]), /^127\.0\.0\.1:\d+$/);
      });
    }
  });

  it("logs peers that disconnect silently, as they do when they reject its certificate", async () => {
    const leave = {
      "abruptly after the handshake": (socket: TLSSocket) => socket.destroy(),
      "gracefully after the handshake": (socket: TLSSocket) => socket.end(),
    };
    for (const [when, hangUp] of Object.entries(leave)) {
      for (const [side, level] of [
        ["peer", "warn"],
        ["client", "debug"],
      ] as const) {
        await withPort(mutual({ side }), async (port) => {
          const socket = connect({ port: port.port, host: "127.0.0.1", ...credentials(client) });
          socket.on("error", () => {});
          socket.once("secureConnect", () => hangUp(socket));
          const line = await rejection(port);
          assert.equal(line.level, level, when);
          assert.equal(line.msg, `rejected connection on ${side} endpoint`);
          assert.match(
            String(line["error"]),
            side === "peer" ? /^EOF .*remote error: tls: bad certificate/ : /^EOF$/,
          );
          socket.destroy();
        });
      }
    }
  });

  it("accepts only certificates for allowed host names", async () => {
    const other = await authority.issue({ commonName: "localhost", dns: ["other.example"] });
    await withPort(mutual({ allowedHostnames: ["no.example", "localhost"] }), async (port) => {
      assert.equal((await port.attempt(credentials(client))).response, "secure alice");
      assert.equal((await port.attempt(credentials(other))).response, undefined);
      const line = await rejection(port);
      assert.equal(line["error"], "client certificate authentication failed");
      assert.deepEqual(line["dns-names"], ["other.example"]);
      assert.deepEqual(line["ip-addresses"], []);
    });
    const wild = await authority.issue({ commonName: "w", dns: ["*.example.com"] });
    await withPort(mutual({ allowedHostnames: ["a.example.com"] }), async (port) => {
      assert.equal((await port.attempt(credentials(wild))).response, "secure w");
    });
    await withPort(mutual({ allowedHostnames: ["a.b.example.com"] }), async (port) => {
      assert.equal((await port.attempt(credentials(wild))).response, undefined);
    });
  });

  it("accepts only allowed common names", async () => {
    await withPort(mutual({ allowedCommonNames: ["bob"] }), async (port) => {
      assert.equal((await port.attempt(credentials(client))).response, undefined);
    });
    await withPort(mutual({ allowedCommonNames: ["bob", "alice"] }), async (port) => {
      assert.equal((await port.attempt(credentials(client))).response, "secure alice");
    });
  });

  it("rejects certificates revoked by a DER or PEM CRL", async () => {
    const revoked = await authority.issue({ commonName: "mallory" });
    const der = await authority.revoke([revoked.serialNumber]);
    const pem = `-----BEGIN X509 CRL-----\n${Buffer.from(der).toString("base64")}\n-----END X509 CRL-----\n`;
    for (const list of [der, pem]) {
      await withPort(mutual({ crlFile: await dir.put("revoked.crl", list) }), async (port) => {
        assert.equal((await port.attempt(credentials(client))).response, "secure alice");
        assert.equal((await port.attempt(credentials(revoked))).response, undefined);
        const { error } = await rejection(port);
        assert.equal(error, `transport: certificate serial ${revoked.serialNumber} revoked`);
      });
    }
  });

  it("applies each list of a file to the certificates of its issuer", async () => {
    const other = await TestCa.create("other");
    const stolen = await other.issue({ commonName: "mallory" });
    const namesake = await authority.issue({ commonName: "bob", serialNumber: stolen.serialNumber });
    const lists = [await authority.revoke([]), await other.revoke([stolen.serialNumber])];
    const crlFile = await dir.put("two.crl", Buffer.concat(lists));
    const trustedCaFile = await dir.put("two.crt", `${authority.cert}\n${other.cert}\n`);

    await withPort(mutual({ crlFile, trustedCaFile }), async (port) => {
      assert.equal((await port.attempt(credentials(stolen))).response, undefined);
      assert.equal((await port.attempt(credentials(namesake))).response, "secure bob");
    });
  });

  it("enforces TLS versions", async () => {
    const { cert } = authority;
    await withPort(dir.settings({ minVersion: "TLSv1.3" }), async (port) => {
      assert.equal((await port.attempt({ ca: cert })).protocol, "TLSv1.3");
      assert.equal((await port.attempt({ ca: cert, maxVersion: "TLSv1.2" })).response, undefined);
    });
    await withPort(dir.settings({ maxVersion: "TLSv1.2" }), async (port) => {
      assert.equal((await port.attempt({ ca: cert })).protocol, "TLSv1.2");
      assert.equal((await port.attempt({ ca: cert, minVersion: "TLSv1.3" })).response, undefined);
    });
  });

  it("enforces cipher suites", { skip: isDeno && "check-runtime.ts rejects them on Deno" }, async () => {
    const { cert } = authority;
    const cipherSuites = ["ECDHE-ECDSA-CHACHA20-POLY1305"];
    await withPort(dir.settings({ cipherSuites }), async (port) => {
      const old = { ca: cert, maxVersion: "TLSv1.2" as const };
      assert.equal((await port.attempt(old)).response, "secure anonymous");
      const other = await port.attempt({ ...old, ciphers: "ECDHE-ECDSA-AES128-GCM-SHA256" });
      assert.equal(other.response, undefined);
      const { error } = await rejection(port);
      assert.equal(error, "tls: no cipher suite supported by both client and server");
      assert.equal((await port.attempt({ ca: cert })).protocol, "TLSv1.3");
    });
  });

  it("supports TLS 1.2 with a P-521 key, as generated by etcd", async () => {
    const etcdDir = await TlsDir.create();
    await etcdDir.putPair(
      "server",
      await authority.issue({ organization: "etcd", keyType: "P-521", ...host }),
    );
    const trustedCaFile = await etcdDir.put("ca.crt", authority.cert);
    await withPort(etcdDir.settings({ maxVersion: "TLSv1.2", trustedCaFile }), async (port) => {
      const { protocol, organization, response } = await port.attempt(await port.identity.clientOptions());
      assert.deepEqual([protocol, organization, response], ["TLSv1.2", "etcd", "secure anonymous"]);
    });
    await etcdDir.remove();
  });

  it("responds to plaintext HTTP/1.1 with an explanation, and logs it", async () => {
    await withPort(dir.settings(), async (port) => {
      const socket = await port.plain();
      let text = "";
      socket.on("data", (chunk) => {
        text += chunk;
      });
      const closed = new Promise((resolve) => socket.on("close", resolve));
      socket.write("GET /health HTTP/1.1\r\nHost: a\r\n\r\n");
      await closed;
      assert.match(text, /^HTTP\/1\.0 400 Bad Request\r\n/);
      assert.match(text, /Client sent an HTTP request to an HTTPS server\./);
      assert.equal((await rejection(port))["error"], "tls: first record does not look like a TLS handshake");
    });
  });
});

describe("TLS file reloading", () => {
  it("applies a new certificate to the next handshake", async () => {
    const changing = await TlsDir.create();
    await changing.putPair("server", await authority.issue({ organization: "one", ...host }));
    await withPort(changing.settings(), async (port) => {
      const { ca } = credentials(client);
      assert.equal((await port.attempt({ ca })).organization, "one");
      await changing.putPair("server", await authority.issue({ organization: "two", ...host }));
      assert.equal((await port.attempt({ ca })).organization, "two");
    });
    await changing.remove();
  });

  it("applies new CAs and revocation lists to the next handshake", async () => {
    const changing = await TlsDir.create();
    const next = await TestCa.create("next");
    const fromNext = await next.issue({ commonName: "carol" });
    await changing.putPair("server", await authority.issue({ ...host }));
    const trustedCaFile = await changing.put("ca.crt", authority.cert);
    const crlFile = await changing.put("crl", await authority.revoke([]));
    const settings = changing.settings({ trustedCaFile, crlFile, clientCertAuth: true });
    await withPort(settings, async (port) => {
      const carol = { ca: authority.cert, cert: fromNext.cert, key: fromNext.key };
      assert.equal((await port.attempt(carol)).response, undefined);
      assert.equal((await port.attempt(credentials(client))).response, "secure alice");
      await changing.put("ca.crt", `${authority.cert}\n${next.cert}\n`);
      assert.equal((await port.attempt(carol)).response, "secure carol");
      assert.equal((await port.attempt(credentials(client))).response, "secure alice");
      await changing.put("crl", await authority.revoke([client.serialNumber]));
      assert.equal((await port.attempt(credentials(client))).response, undefined);
      await changing.put("ca.crt", authority.cert);
      assert.equal((await port.attempt(carol)).response, undefined);
    });
    await changing.remove();
  });

  it("also applies to clients that try to resume a session", async () => {
    const changing = await TlsDir.create();
    const next = await TestCa.create("next");
    await changing.putPair("server", await authority.issue({ ...host }));
    const trustedCaFile = await changing.put("ca.crt", authority.cert);
    const crlFile = await changing.put("crl", await authority.revoke([]));
    for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
      const settings = changing.settings({ trustedCaFile, crlFile, clientCertAuth: true, maxVersion });
      await changing.put("ca.crt", authority.cert);
      await changing.put("crl", await authority.revoke([]));
      await withPort(settings, async (port) => {
        const first = await port.attempt(credentials(client));
        assert.equal(first.response, "secure alice");
        const again = { ...credentials(client), ...(first.session && { session: first.session }) };
        assert.equal((await port.attempt(again)).response, "secure alice");
        await changing.put("crl", await authority.revoke([client.serialNumber]));
        assert.equal((await port.attempt(again)).response, undefined);
        await changing.put("crl", await authority.revoke([]));
        await changing.put("ca.crt", next.cert);
        assert.equal((await port.attempt(again)).response, undefined);
      });
    }
    await changing.remove();
  });

  it("keeps the previous files if the new ones are invalid, and logs the error once", async () => {
    const changing = await TlsDir.create();
    const one = await authority.issue({ organization: "one", ...host });
    const two = await authority.issue({ organization: "two", ...host });
    await changing.putPair("server", one);
    await withPort(changing.settings(), async (port) => {
      const { ca } = credentials(client);
      const warnings = () => port.lines.filter(({ msg }) => msg.startsWith("failed to reload TLS files"));
      const broken: [string, string, RegExp][] = [
        ["server.crt", two.cert, /private key does not match public key/],
        ["server.crt", "garbage", /failed to find any PEM data/],
        [
          "server.crt",
          "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----",
          /malformed certificate/,
        ],
      ];
      for (const [i, [name, contents, reason]] of broken.entries()) {
        await changing.put(name, contents);
        assert.equal((await port.attempt({ ca })).organization, "one");
        assert.equal((await port.attempt({ ca })).organization, "one");
        assert.equal(warnings().length, i + 1);
        assert.match(String(warnings().at(-1)?.["error"]), reason);
      }
      await changing.putPair("server", two);
      assert.equal((await port.attempt({ ca })).organization, "two");
    });
    await changing.remove();
  });

  it("happens only when the files have changed", async () => {
    await withPort(dir.settings(), async ({ identity, lines }) => {
      const reloadCount = () => lines.filter(({ msg }) => msg === "reloaded TLS files").length;
      const before = identity.serverOptions;
      await Promise.all([identity.refresh(), identity.refresh(), identity.refresh()]);
      assert.equal(identity.serverOptions, before);
      const { atime, mtime } = await stat(dir.path("server.crt"));
      await utimes(dir.path("server.crt"), atime, new Date(mtime.getTime() + 1_000));
      await Promise.all([identity.refresh(), identity.refresh(), identity.refresh()]);
      assert.equal(reloadCount(), 1);
    });
  });
});

describe("a port under attack", () => {
  it("GHSA-6vch-q96h-7gc3: closes stalled and malformed handshakes", async () => {
    const port = await TlsPort.open(dir.settings(), { timeoutMs: 200 });
    const slow = await RawClient.plain(port.port);
    slow.send(Buffer.from([0x16, 3, 1, 0, 200, 1]));
    const silent = await RawClient.plain(port.port);
    const garbage = await RawClient.plain(port.port);
    garbage.send(Buffer.from([0x16, 3, 1, 0, 5, 1, 2, 3, 4, 5]));
    await Promise.all([slow.closed(), silent.closed(), garbage.closed()]);
    // On a slow host, a valid handshake can also exceed the timeout.
    while ((await port.attempt({ ca: authority.cert })).response !== "secure anonymous");
    port.close();
  });

  it("admits a legitimate client during a flood of stalled handshakes", async () => {
    const port = await TlsPort.open(dir.settings(), { undecidedMax: 4 });
    const slow: RawClient[] = [];
    for (let i = 0; i < 12; i++) {
      const one = await RawClient.plain(port.port);
      one.send(Buffer.from([0x16, 3, 1, 0, 200, 1]));
      slow.push(one);
    }
    await Promise.all(slow.slice(0, 8).map((one) => one.closed()));
    assert.equal((await port.attempt({ ca: authority.cert })).response, "secure anonymous");
    port.close();
    await Promise.all(slow.map((one) => one.closed()));
  });

  it("does not close established connections", async () => {
    const port = await TlsPort.open(dir.settings(), { undecidedMax: 2, hold: true });
    const established = [];
    for (let i = 0; i < 6; i++) established.push(await port.connectAndHold({ ca: authority.cert }));
    const ended = established.map(
      (socket) => new Promise<string>((resolve) => socket.once("close", () => resolve("ended"))),
    );
    // A connection evicted for this one would close before this one is established.
    const another = port.connectAndHold({ ca: authority.cert }).then((socket) => {
      established.push(socket);
      return "another connected";
    });
    assert.equal(await Promise.race([...ended, another]), "another connected");
    for (const socket of established) socket.destroy();
    port.close();
  });
});

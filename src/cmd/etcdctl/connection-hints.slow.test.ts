/** Tests the hints that a command prints when it cannot reach its servers. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { freePort } from "../../../test/framework/ports.ts";
import { errors } from "../../codec/errors/table.ts";
import { encode } from "../../codec/messages.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import type { GrpcHandler } from "../../transport/grpc.ts";
import { type CertificateSpec, TestCa } from "../../transport/testing/test-ca.ts";
import { TestServer } from "../../transport/testing/test-server.ts";
import { TlsIdentity } from "../../transport/tls/tls-identity.ts";
import type { TlsSettings } from "../../transport/tls/tls-settings.ts";
import { ConnectionHints } from "./connection-hints.ts";
import { ctl } from "./testing/run-ctl.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-trouble-"));
after(() => rmSync(dir, { recursive: true, force: true }));

const here = { dns: ["localhost"], ips: ["127.0.0.1"] };

const plainSettings: TlsSettings = {
  side: "client",
  certFile: "",
  keyFile: "",
  clientCertFile: "",
  clientKeyFile: "",
  trustedCaFile: "",
  clientCertAuth: false,
  crlFile: "",
  allowedCommonNames: [],
  allowedHostnames: [],
  verifyClientAddress: false,
  selfSigned: false,
  serverName: "",
  cipherSuites: [],
  minVersion: "TLSv1.2",
  maxVersion: undefined,
};

describe("a command that cannot connect", () => {
  let authority: TestCa;
  let stranger: TestCa;
  const file = (name: string, text: string): string => {
    writeFileSync(join(dir, name), text);
    return join(dir, name);
  };
  const issue = async (name: string, spec: CertificateSpec, by = authority) => {
    const { cert, key } = await by.issue(spec);
    return { cert: file(`${name}.crt`, cert), key: file(`${name}.key`, key) };
  };

  before(async () => {
    authority = await TestCa.create();
    stranger = await TestCa.create();
    file("ca.crt", authority.cert);
    file("stranger.crt", stranger.cert);
  });

  /** Runs `body` with the address of a TLS server whose certificate matches `spec`. */
  async function withTls(
    spec: CertificateSpec,
    body: (address: string) => Promise<void>,
    more: Partial<TlsSettings> = {},
  ): Promise<void> {
    const { cert: certFile, key: keyFile } = await issue("server", spec);
    const tls = await TlsIdentity.open({ ...plainSettings, certFile, keyFile, ...more }, silentLogger);
    const server = await TestServer.start();
    try {
      const { port } = await server.server.listen("https://127.0.0.1:0", tls);
      await body(`127.0.0.1:${port}`);
    } finally {
      await server.stop();
    }
  }

  /** Returns the error of a `get`. The deadline is long, so the command must fail without waiting for it. */
  async function errorOf(address: string, ...flags: string[]): Promise<string> {
    const { status, err } = await ctl(["get", "a", "--endpoints", address, "--command-timeout=5m", ...flags]);
    assert.equal(status, 1);
    assert.match(err, /^Error: .*\n$/);
    return err.slice("Error: ".length, -1);
  }

  const ca = () => `--cacert=${join(dir, "ca.crt")}`;

  it("reports a TLS and plaintext mismatch", async () => {
    await withTls(here, async (address) => {
      assert.match(await errorOf(address), /requires TLS: use --endpoints https:/);
    });
    const plain = await TestServer.start();
    try {
      const address = `127.0.0.1:${plain.port}`;
      assert.match(await errorOf(`https://${address}`), /does not use TLS/);
      assert.match(await errorOf(address, ca()), /does not use TLS/);
    } finally {
      await plain.stop();
    }
  });

  it("reports problems with the server certificate", async () => {
    const cases: [CertificateSpec, RegExp][] = [
      [
        { ...here, fromDays: -30, untilDays: -3 },
        / expired on \d{4}-\d\d-\d\d \d\d:\d\d UTC, 3 days ago: renew it$/,
      ],
      [{ ...here, fromDays: 3 }, / is not valid until .*, and the local time is .*: check the clocks$/],
      [
        { dns: ["a.example"], ips: ["10.9.8.7"] },
        / is valid for a\.example, 10\.9\.8\.7, not for 127\.0\.0\.1/,
      ],
    ];
    for (const [spec, expected] of cases) {
      await withTls(spec, async (address) =>
        assert.match(await errorOf(`https://${address}`, ca()), expected),
      );
    }
    await withTls(here, async (address) => {
      const secure = `https://${address}`;
      assert.match(
        await errorOf(secure),
        /signed by "test authority", which this host does not trust: .*--cacert/,
      );
      const other = `--cacert=${join(dir, "stranger.crt")}`;
      assert.match(
        await errorOf(secure, other),
        /signed by "test authority", which is not in the --cacert file/,
      );
    });
  });

  it("reports a missing or invalid client certificate", async () => {
    const shown = async (name: string, spec: CertificateSpec, by?: TestCa) => {
      const { cert, key } = await issue(name, spec, by);
      return [`--cert=${cert}`, `--key=${key}`];
    };
    const person = { commonName: "alice", usage: "client" } as const;
    const old = await shown("old", { ...person, fromDays: -30, untilDays: -3 });
    const foreign = await shown("foreign", person, stranger);
    const mutualTls = { trustedCaFile: join(dir, "ca.crt"), clientCertAuth: true };
    await withTls(
      here,
      async (address) => {
        const secure = `https://${address}`;
        assert.match(await errorOf(secure, ca()), /requires a client certificate: .*--cert FILE --key FILE$/);
        assert.match(await errorOf(secure, ca(), ...old), /^the --cert certificate expired on .* 3 days ago/);
        assert.match(await errorOf(secure, ca(), ...foreign), /rejected the --cert certificate/);
      },
      mutualTls,
    );
    const [cert, key] = await shown("revoked", person);
    const { serialNumber } = new X509Certificate(readFileSync(join(dir, "revoked.crt")));
    const crlFile = join(dir, "crl");
    writeFileSync(crlFile, await authority.revoke([serialNumber]));
    await withTls(
      here,
      async (address) =>
        assert.match(
          await errorOf(`https://${address}`, ca(), cert!, key!),
          /rejected the --cert certificate.* not revoked \(--client-crl-file\)\? See the server's log$/,
        ),
      { ...mutualTls, crlFile },
    );
  });

  it("reports an invalid certificate file before connecting", async () => {
    const { cert, key } = await issue("whole", here);
    const { key: other } = await issue("other", here);
    const empty = file("empty.crt", "no certificate");
    const cases: [string[], RegExp][] = [
      [
        [`--cert=${cert}`, `--key=${other}`],
        /^Error: tls: private key does not match public key \(.*other\.key\)\n$/,
      ],
      [[`--cert=${key}`, `--key=${key}`], /^Error: tls: failed to find any PEM data in certificate input /],
      [[`--cert=${cert}`, `--key=${cert}`], /^Error: tls: failed to find any PEM data in key input /],
      [[`--cacert=${empty}`], /^Error: no CA certificates in .*empty\.crt\n$/],
      [[`--cacert=${join(dir, "none.crt")}`], /^Error: open .*none\.crt: no such file or directory\n$/],
    ];
    for (const [flags, expected] of cases) {
      const { status, err } = await ctl(["get", "a", "--endpoints", "https://127.0.0.1:1", ...flags]);
      assert.equal(status, 128);
      assert.match(err, expected);
    }
  });

  it("prints no connection hint for an invalid argument", async () => {
    const server = await TestServer.start();
    try {
      const mistakes = [
        ["lease", "timetolive", "zz"],
        ["member", "add", "n9", "--peer-urls=nonsense"],
      ];
      for (const words of mistakes) {
        const { status, err } = await ctl([...words, "--endpoints", `127.0.0.1:${server.port}`]);
        assert.notEqual(status, 0);
        assert.match(err, /^Error: .*\n$/);
        assert.doesNotMatch(err, /is not responding/);
      }
    } finally {
      await server.stop();
    }
  });

  it("explains the endpoint list syntax", async () => {
    assert.match(
      await errorOf("127.0.0.1:1 127.0.0.1:2"),
      /contains a space: separate endpoints with commas$/,
    );
  });

  it("waits for a server that may be starting and prints a hint", async () => {
    const port = await freePort();
    const get = ["get", "a", "--endpoints", `127.0.0.1:${port}`, "--command-timeout=1500ms"];
    const hint = `nothing listens on 127.0.0.1:${port}: is the server running, and is this its client port? If it is waiting to start, its log says why`;
    assert.deepEqual(await ctl(get, { keepsWaitHints: true }), {
      status: 1,
      out: "",
      err: `waiting: ${hint}\nError: ${hint}\n`,
    });
    // etcdctl applies no timeout to this command.
    const list = await ctl(["lease", "list", "--endpoints", `127.0.0.1:${port}`, "--command-timeout=500ms"]);
    assert.deepEqual([list.status, list.err.split("\n").at(-2)], [2, `Error: ${hint}`]);
    const named = await ctl(get, { isNamed: true });
    const lines = named.err.trimEnd().split("\n");
    assert.equal(named.status, 1);
    assert.match(lines[0]!, /"msg":"retrying of unary invoker failed"/);
    assert.deepEqual(lines.slice(1), ["Error: context deadline exceeded", `etclite: ${hint}`]);
  });

  it("reports an invalid endpoint", async () => {
    for (const endpoint of ["127.0.0.1:99999", "127.0.0.1:abc", "http://", "127.0.0.1:2379/v3"]) {
      const { status, err } = await ctl(["get", "a", "--endpoints", endpoint, "--command-timeout=10s"]);
      const text = endpoint.replace("http://", "");
      const expected = `Error: "${text}" is not a valid endpoint: expected HOST:PORT with a port of at most 65535 and no path\n`;
      assert.deepEqual([status, err], [1, expected]);
    }
  });

  it("reports a port that accepts connections but does not respond", async () => {
    const listener = createServer(() => {}).listen(0, "127.0.0.1");
    await new Promise((resolve) => listener.once("listening", resolve));
    try {
      const address = `127.0.0.1:${(listener.address() as { port: number }).port}`;
      const { err } = await ctl(["get", "a", "--endpoints", address, "--command-timeout=300ms"]);
      assert.match(err, /^Error: 127\.0\.0\.1:\d+ is not responding: is this etcd's client port/);
    } finally {
      listener.close();
    }
  });

  it("reports missing credentials, except when invoked as etcdctl", async () => {
    const reject: GrpcHandler = { kind: "single", onRequest: (call) => call.fail(errors.userEmpty()) };
    const server = await TestServer.start({ routes: new Map([["/etcdserverpb.KV/Range", reject]]) });
    try {
      const flags = ["--endpoints", `127.0.0.1:${server.port}`];
      const advice = /^authentication is enabled and no user was given: pass --user NAME /m;
      assert.match((await ctl(["get", "a", ...flags])).err, advice);
      assert.match((await ctl(["endpoint", "health", ...flags])).err, advice);
      assert.doesNotMatch((await ctl(["get", "a", ...flags], { isNamed: true })).err, /no user was given/);
    } finally {
      await server.stop();
    }
  });

  it("reports that the cluster has no leader", async () => {
    const silent: GrpcHandler = { kind: "single", onRequest() {} };
    const routesFor = (leader: bigint) =>
      new Map<string, GrpcHandler>([
        ["/etcdserverpb.KV/Range", silent],
        [
          "/etcdserverpb.Maintenance/Status",
          { kind: "single", onRequest: (call) => call.respond(encode("StatusResponse", { leader })) },
        ],
      ]);
    const server = await TestServer.start({ routes: routesFor(0n) });
    const other = await TestServer.start({ routes: routesFor(7n) });
    try {
      const get = ["get", "a", "--endpoints", `127.0.0.1:${server.port}`, "--command-timeout=1s"];
      const { status: ended, err } = await ctl(get);
      assert.equal(ended, 1);
      assert.match(err, /^Error: 127\.0\.0\.1:\d+ responds, but the cluster has no leader: /m);
      const [leaderless, led] = [`127.0.0.1:${server.port}`, `127.0.0.1:${other.port}`];
      const both = await ctl(["get", "a", "--endpoints", `${led},${leaderless}`, "--command-timeout=1s"]);
      assert.match(
        both.err,
        new RegExp(`^Error: no leader at ${leaderless}, although other members have one: `, "m"),
      );
    } finally {
      await server.stop();
      await other.stop();
    }
  });

  it("expects no leader of a server without a member ID", async () => {
    const routes = new Map<string, GrpcHandler>([
      ["/etcdserverpb.KV/Range", { kind: "single", onRequest() {} }],
      [
        "/etcdserverpb.Maintenance/Status",
        { kind: "single", onRequest: (call) => call.respond(encode("StatusResponse", { header: {} })) },
      ],
    ]);
    const server = await TestServer.start({ routes });
    try {
      const get = ["get", "a", "--endpoints", `127.0.0.1:${server.port}`, "--command-timeout=1s"];
      const { status, err } = await ctl(get);
      assert.equal(status, 1);
      assert.doesNotMatch(err, /leader/);
    } finally {
      await server.stop();
    }
  });

  it("reports a missing leader when that prevents authentication", async () => {
    const routes = new Map<string, GrpcHandler>([
      ["/etcdserverpb.Auth/Authenticate", { kind: "single", onRequest() {} }],
      [
        "/etcdserverpb.Maintenance/Status",
        {
          kind: "single",
          onRequest: (call) =>
            call.fail(call.metadata.get("hasleader") === "true" ? errors.noLeader() : errors.userEmpty()),
        },
      ],
    ]);
    const server = await TestServer.start({ routes });
    try {
      const get = ["get", "a", "--user=a:b", "--endpoints", `127.0.0.1:${server.port}`];
      const { status, err } = await ctl([...get, "--dial-timeout=1s"]);
      assert.equal(status, 2);
      assert.match(
        err,
        /^Error: 127\.0\.0\.1:\d+ responds, but the cluster has no leader: .* Authentication is unavailable/m,
      );
    } finally {
      await server.stop();
    }
  });

  it("continues with the other members if authentication fails on one", async () => {
    const routes = new Map<string, GrpcHandler>([
      [
        "/etcdserverpb.Auth/Authenticate",
        { kind: "single", onRequest: (call) => call.respond(encode("AuthenticateResponse", {})) },
      ],
      [
        "/etcdserverpb.Maintenance/Status",
        {
          kind: "single",
          onRequest: (call) => call.respond(encode("StatusResponse", { version: "3.7.9", leader: 1n })),
        },
      ],
    ]);
    const server = await TestServer.start({ routes });
    try {
      const endpoints = `127.0.0.1:1,127.0.0.1:${server.port}`;
      const words = ["endpoint", "status", "--user=a:b", "--dial-timeout=1s", "--endpoints", endpoints];
      const { status, out, err } = await ctl(words, { keepsWaitHints: true });
      assert.equal(status, 1);
      assert.match(out, /^127\.0\.0\.1:\d+, 0, 3\.7\.9, .*\n$/);
      assert.match(err, /^Failed to get the status of endpoint 127\.0\.0\.1:1 /m);
      assert.match(err, /nothing listens on 127\.0\.0\.1:1:/);
      // etcdctl exits at the first failure.
      const named = await ctl(words, { isNamed: true });
      assert.deepEqual([named.status, named.out], [2, ""]);
    } finally {
      await server.stop();
    }
  });
});

describe("a command that computes before its first call", () => {
  it("does not take that time for a server that is not responding", async () => {
    const printed = [];
    const hinted = Promise.withResolvers();
    const err = (text) => {
      printed.push(text);
      if (text.includes("silent")) hinted.resolve();
    };
    const hints = new ConnectionHints({ err }, true);
    const watch = (name) => hints.watch({ endpoints: [`unix://${join(dir, name)}`] }, 5000);

    const { onConnect } = watch("responsive");
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000);
    setTimeout(() => onConnect(undefined, undefined), 10);

    // The hints' own timers do not keep the process alive.
    const keepAlive = setInterval(() => {}, 1000);
    watch("silent");
    await hinted.promise;
    clearInterval(keepAlive);
    assert.equal(printed.length, 1, printed.join(""));
  });
});

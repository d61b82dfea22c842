/**
 * Tests a full server with TLS and authentication: users identified by certificate common name or by JWT, and
 * two TLS advisories from etcd.
 *
 * GHSA-3wh4-j44w-pg92: with `--listen-client-http-urls`, etcd accepted revoked certificates over gRPC.
 * GHSA-6vch-q96h-7gc3: an unlimited number of connections that never started a handshake were kept open
 * indefinitely. (The handshake timeout is tested in src/transport/tls, where it can be shortened.)
 */
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { Permission_Type } from "../../../src/codec/gen/authpb/auth_pb.ts";
import { Auth, Lease, Maintenance } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { type Issued, TestCa } from "../../../src/transport/testing/test-ca.ts";
import { GrpcClient } from "../../framework/grpc-client.ts";
import { freePort } from "../../framework/ports.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { sourceCommand } from "../../framework/source-server.ts";
import { TestClient } from "../../framework/test-client.ts";

const host = { dns: ["localhost"], ips: ["127.0.0.1"] };
const bytes = (text: string) => new TextEncoder().encode(text);

/** Processes start slowly on a loaded host. */
const slow = { timeout: 120_000 };

describe("a server with TLS and authentication", () => {
  let dir = "";
  let authority: TestCa;
  let server: ServerProcess;
  let httpPort = 0;
  const identities: Record<string, Issued> = {};
  const clients: TestClient[] = [];
  const silent: Socket[] = [];

  const write = (name: string, contents: string | Uint8Array): string => {
    writeFileSync(join(dir, name), contents);
    return join(dir, name);
  };

  // Setup is a test rather than a hook, because some runtimes do not allow long-running hooks.
  it("starts", slow, async () => {
    dir = mkdtempSync(join(tmpdir(), "etclite-callers-"));
    authority = await TestCa.create();
    for (const commonName of ["root", "alice", "mallory"]) {
      identities[commonName] = await authority.issue({ commonName, usage: "client" });
    }
    identities["nobody"] = await authority.issue({ organization: "nameless", usage: "client" });
    const own = await authority.issue({ organization: "server", ...host });
    const jwt = generateKeyPairSync("ec", { namedCurve: "P-256" });
    const key = write("jwt.key", jwt.privateKey.export({ type: "pkcs8", format: "pem" }) as string);
    const pub = write("jwt.pub", jwt.publicKey.export({ type: "spki", format: "pem" }) as string);
    const [clientPort, http] = [await freePort(), await freePort()];
    httpPort = http;
    const url = `https://127.0.0.1:${clientPort}`;
    server = await ServerProcess.start({
      ...sourceCommand(),
      dir,
      clientPort,
      flags: [
        `--listen-client-urls=${url}`,
        `--advertise-client-urls=${url}`,
        `--listen-client-http-urls=https://127.0.0.1:${httpPort}`,
        `--cert-file=${write("server.crt", own.cert)}`,
        `--key-file=${write("server.key", own.key)}`,
        `--trusted-ca-file=${write("ca.crt", authority.cert)}`,
        "--client-cert-auth",
        `--client-crl-file=${write("revoked.crl", await authority.revoke([identities["mallory"]!.serialNumber]))}`,
        `--auth-token=jwt,pub-key=${pub},priv-key=${key},sign-method=ES256,ttl=5m`,
        "--bcrypt-cost=4",
        "--cors=*,https://app.example",
      ],
    });
    await server.logged(/ready to serve client requests/, 60_000);
  });
  after(async () => {
    for (const client of clients) client.close();
    for (const socket of silent) socket.destroy();
    await server?.stop();
    rmSync(dir, { recursive: true, force: true });
  });

  const tlsOf = (name: string) => ({
    ca: authority.cert,
    cert: identities[name]!.cert,
    key: identities[name]!.key,
  });

  /** Opens a connection with the client certificate of `name`. */
  function as(name: string, port = server.clientPort): TestClient {
    const client = new TestClient(new GrpcClient(`https://127.0.0.1:${port}`, tlsOf(name)));
    clients.push(client);
    return client;
  }

  const put = (client: TestClient, key: string, metadata?: Record<string, string>) =>
    client.put(key, "v", { metadata });

  const errorWithMessage = (text: string) => (error: unknown) => {
    assert.equal((error as Error).message, text);
    return true;
  };

  const putBody = { key: btoa("a1") };
  const connectPut = (name: string, headers: Record<string, string>) =>
    json(name, "/etcdserverpb.KV/Put", putBody, { "Content-Type": "application/json", ...headers });
  const untrustedOrigins = (port: number) => [
    "https://other.example",
    "null",
    "*",
    `http://127.0.0.1:${port}`,
    `https://127.0.0.1:${port + 1}`,
  ];

  it(
    "serves no page of an untrusted origin while the certificate is the only access control",
    slow,
    async () => {
      for (const origin of untrustedOrigins(httpPort)) {
        assert.equal((await connectPut("root", { origin })).status, 403);
        assert.equal((await json("nobody", "/v3/kv/put", putBody, { origin })).status, 403);
        const upgrade = { origin, connection: "upgrade", upgrade: "websocket" };
        assert.equal((await json("nobody", "/v3/watch", undefined, upgrade)).status, 403);
      }
      const root = as("root");
      for (const origin of untrustedOrigins(server.clientPort))
        await assert.rejects(put(root, "a1", { origin }), /--cors lists its origin by name/);
      for (const origin of ["https://app.example", `https://127.0.0.1:${server.clientPort}`])
        await put(root, "a1", { origin });
    },
  );

  it("uses the certificate's common name as the user name", slow, async () => {
    const root = as("root");
    await root.call(Auth.method.userAdd, { name: "root", password: "r" });
    await root.call(Auth.method.roleAdd, { name: "root" });
    await root.call(Auth.method.userGrantRole, { user: "root", role: "root" });
    await root.call(Auth.method.userAdd, {
      name: "alice",
      options: { noPassword: true },
    });
    await root.call(Auth.method.userAdd, { name: "bob", password: "b" });
    await root.call(Auth.method.roleAdd, { name: "some" });
    const perm = { permType: Permission_Type.READWRITE, key: bytes("a"), rangeEnd: bytes("b") };
    await root.call(Auth.method.roleGrantPermission, {
      name: "some",
      perm,
    });
    await root.call(Auth.method.userGrantRole, { user: "alice", role: "some" });
    await root.call(Auth.method.authEnable, {});
    await put(root, "z");
    const alice = as("alice");
    await put(alice, "a1");
    await assert.rejects(put(alice, "z"), errorWithMessage("etcdserver: permission denied"));
  });

  it(
    "treats a certificate without a common name as a user without permissions, as etcd does",
    slow,
    async () => {
      const anonymous = as("nobody");
      await assert.rejects(put(anonymous, "a1"), errorWithMessage("etcdserver: permission denied"));
      await anonymous.call(Maintenance.method.status, {});
      await anonymous.call(Lease.method.leaseGrant, { TTL: 60n });
      const users = anonymous.call(Auth.method.userList, {});
      await assert.rejects(users, errorWithMessage("etcdserver: user name is empty"));
    },
  );

  it("gives a JWT precedence over the certificate", slow, async () => {
    const alice = as("alice");
    const login = (name: string, password: string) =>
      alice.call(Auth.method.authenticate, { name, password });
    const { token } = await login("root", "r");
    const [header, claims] = token.split(".").map((part) => Buffer.from(part, "base64url").toString());
    assert.deepEqual(JSON.parse(header!).alg, "ES256");
    assert.equal(JSON.parse(claims!).username, "root");
    await put(alice, "z", { token });
    await put(alice, "z", { authorization: `Bearer ${token}` });
    const [first, second] = token.split(".");
    const forged = `${first}.${second}.${"A".repeat(86)}`;
    await assert.rejects(
      put(alice, "z", { token: forged }),
      errorWithMessage("etcdserver: invalid auth token"),
    );
    const bob = (await login("bob", "b")).token;
    await assert.rejects(put(alice, "a1", { token: bob }), errorWithMessage("etcdserver: permission denied"));
    const wrong = "etcdserver: authentication failed, invalid user ID or password";
    await assert.rejects(login("root", "x"), errorWithMessage(wrong));
  });

  function json(name: string, path: string, body?: unknown, headers: Record<string, string> = {}) {
    return new Promise<{ status: number; body: string }>((resolve, reject) => {
      const method = body === undefined ? "GET" : "POST";
      const options = { method, headers, agent: false, ...tlsOf(name) } as const;
      const sent = request(`https://127.0.0.1:${httpPort}${path}`, options, (response) => {
        let text = "";
        response.on("data", (chunk) => {
          text += chunk;
        });
        response.on("end", () => resolve({ status: response.statusCode ?? 0, body: text }));
      });
      sent.once("error", reject);
      sent.end(body === undefined ? undefined : JSON.stringify(body));
    });
  }

  /** Returns the value of a counter for the method KV.Put. */
  async function counted(name: string, labels = ""): Promise<number> {
    const { body } = await json("nobody", "/metrics");
    const line = new RegExp(
      `^${name}\\{${labels}grpc_method="Put",grpc_service="etcdserverpb.KV".*\\} (\\d+)$`,
      "m",
    );
    return Number(line.exec(body)?.[1]);
  }

  it(
    "rejects gateway requests whose certificate has a common name and counts the others, as etcd does",
    slow,
    async () => {
      const body = { key: btoa("a1"), value: btoa("v") };
      for (const path of ["/v3/kv/put", "/v3beta/kv/put", "/v3/no/such"]) {
        assert.deepEqual(await json("root", path, body), {
          status: 400,
          body: "CommonName of client sending a request against gateway will be ignored and not used as expected\n",
        });
      }
      const login = await json("nobody", "/v3/auth/authenticate", { name: "root", password: "r" });
      const { token } = JSON.parse(login.body) as { token: string };
      const started = await counted("grpc_server_started_total");
      const handled = await counted("grpc_server_handled_total", 'grpc_code="OK",');
      const sent = await counted("grpc_server_msg_sent_total");
      assert.equal((await json("nobody", "/v3/kv/put", body, { Authorization: token })).status, 200);
      assert.equal(await counted("grpc_server_started_total"), started + 1);
      assert.equal(await counted("grpc_server_handled_total", 'grpc_code="OK",'), handled + 1);
      assert.equal(await counted("grpc_server_msg_sent_total"), sent + 1);
      const { status, body: response } = await json("nobody", "/v3/kv/put", body);
      assert.deepEqual([status, JSON.parse(response).message], [400, "etcdserver: user name is empty"]);
      assert.equal((await json("root", "/health", {})).status, 405);
    },
  );

  it("accepts a certificate's identity only from a trusted origin, and a token from any", slow, async () => {
    const login = await json("nobody", "/v3/auth/authenticate", { name: "root", password: "r" });
    const { token } = JSON.parse(login.body) as { token: string };
    for (const origin of untrustedOrigins(httpPort)) {
      assert.match((await connectPut("root", { origin })).body, /user name is empty/);
      assert.equal((await connectPut("root", { origin, token })).status, 200);
      assert.equal((await json("root", "/debug/vars", undefined, { origin, token })).status, 403);
    }
    for (const origin of ["https://app.example", `https://127.0.0.1:${httpPort}`])
      assert.equal((await connectPut("root", { origin })).status, 200);
    assert.equal((await connectPut("root", {})).status, 200);
  });

  it("GHSA-3wh4-j44w-pg92: rejects revoked certificates on every port", slow, async () => {
    for (const port of [server.clientPort, httpPort]) {
      const revoked = as("mallory", port);
      await assert.rejects(
        put(revoked, "a1").then(() => "accepted"),
        (error: Error) => !/permission|user name|unknown service/.test(error.message),
      );
    }
    await assert.rejects(json("mallory", "/version"));
    const { serialNumber } = identities["mallory"]!;
    // The log is written asynchronously.
    await server.logged(new RegExp(`(certificate serial ${serialNumber} revoked[^]*){3}`));
    await put(as("alice"), "a1");
  });

  it("GHSA-6vch-q96h-7gc3: serves clients while many connections stall in the handshake", slow, async () => {
    for (let i = 0; i < 200; i++) {
      const socket = connect(server.clientPort, "127.0.0.1");
      silent.push(socket);
      socket.on("error", () => {});
      await new Promise<void>((resolve) => socket.once("connect", () => resolve()));
      // Every second connection starts a handshake and then stalls.
      if (i % 2 === 0) socket.write(Uint8Array.of(0x16, 3, 1, 0, 200, 1));
    }
    await put(as("alice"), "a1");
  });
});

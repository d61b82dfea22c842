/**
 * Whom a process trusts without a CA file. Each case needs its own process, because it reads the CAs once.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { after, before, describe, it } from "node:test";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";
import { TlsDir } from "../../../src/transport/tls/testing/tls-fixtures.ts";
import { freePort } from "../../framework/ports.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { sourceCommand } from "../../framework/source-server.ts";

const needsLinux = { timeout: 120_000, skip: process.platform !== "linux" && "needs SSL_CERT_FILE" };

describe("the default CAs", needsLinux, () => {
  let files: TlsDir;
  before(async () => {
    files = await TlsDir.create();
    const ca = await TestCa.create();
    await files.put("ca.crt", ca.cert);
    await files.put("other.crt", (await TestCa.create("other")).cert);
    await files.putPair("member", await ca.issue({ commonName: "member", ips: ["127.0.0.1"] }));
  });
  after(() => files.remove());

  /** Each value is the name of a file. */
  function environment(variables: Record<string, string>): NodeJS.ProcessEnv {
    const paths = Object.entries({ SSL_CERT_FILE: "missing", SSL_CERT_DIR: "missing", ...variables });
    return {
      ...cleanEnvironment(),
      ...Object.fromEntries(paths.map(([key, name]) => [key, files.path(name)])),
    };
  }

  async function startServer(variables: Record<string, string>, ...flags: string[]) {
    const url = `https://127.0.0.1:${await freePort()}`;
    const dir = files.path(`server-${new URL(url).port}`);
    const baseFlags = [
      `--data-dir=${dir}/data`,
      `--listen-client-urls=${url}`,
      `--advertise-client-urls=${url}`,
      `--listen-peer-urls=http://127.0.0.1:${await freePort()}`,
      `--cert-file=${files.path("member.crt")}`,
      `--key-file=${files.path("member.key")}`,
      ...flags,
    ];
    const server = await ServerProcess.start({
      ...sourceCommand(),
      dir,
      baseFlags,
      env: environment(variables),
    });
    await server.logged(/serving client traffic/);
    return { url, [Symbol.asyncDispose]: () => server.kill() };
  }

  /** Returns the output of a put, or its error. `etclite ctl` exits at once if a certificate is rejected. */
  function put(url: string, variables: Record<string, string>, ...flags: string[]): string {
    const { binary, leadingArgs = [] } = sourceCommand();
    const pair = ["--cert=member.crt", "--key=member.key"];
    const args = [...leadingArgs, "ctl", `--endpoints=${url}`, ...pair, ...flags, "put", "key", "value"];
    const options = { cwd: files.dir, env: environment(variables), encoding: "utf8" } as const;
    const { status, stdout, stderr } = spawnSync(binary, [...args, "--dial-timeout=20s"], options);
    return status === 0 ? stdout : stderr;
  }

  it("verify a server, unless a CA file replaces them", async () => {
    await using server = await startServer({});
    assert.equal(put(server.url, { SSL_CERT_FILE: "ca.crt" }), "OK\n");
    assert.equal(put(server.url, { SSL_CERT_DIR: "." }), "OK\n");
    assert.equal(put(server.url, { NODE_EXTRA_CA_CERTS: "ca.crt" }), "OK\n");
    assert.match(put(server.url, {}), /this host does not trust/);
    assert.match(
      put(server.url, { SSL_CERT_FILE: "ca.crt" }, "--cacert=other.crt"),
      /not in the --cacert file/,
    );
  });

  const needsDeno = { skip: !("deno" in process.versions) && "needs Deno" };

  it("verify a server with DENO_CERT too", needsDeno, async () => {
    await using server = await startServer({});
    assert.equal(put(server.url, { DENO_CERT: "ca.crt" }), "OK\n");
  });

  it("verify a client if --client-cert-auth has no CA file", async () => {
    await using server = await startServer({ SSL_CERT_DIR: "." }, "--client-cert-auth");
    assert.equal(put(server.url, {}, "--cacert=ca.crt"), "OK\n");
  });

  it("admit no client that etcd would reject", async () => {
    const cases: [Record<string, string>, string][] = [
      [{ SSL_CERT_FILE: "ca.crt" }, `--trusted-ca-file=${files.path("other.crt")}`],
      [{ NODE_EXTRA_CA_CERTS: "ca.crt" }, "--client-cert-auth"],
    ];
    for (const [variables, flag] of cases) {
      await using server = await startServer(variables, flag);
      assert.match(put(server.url, {}, "--cacert=ca.crt"), /rejected the --cert certificate/);
    }
  });
});

import assert from "node:assert/strict";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { FakeClock, settle } from "../../lib/testing/fake-clock.ts";
import { recordingLogger } from "../../lib/testing/recording-logger.ts";
import { AuthState } from "../../state/auth/auth-state.ts";
import { openTokens } from "./open-tokens.ts";
import { MemoryFiles } from "./testing/memory-files.ts";

const secret = "some-secret-token";

async function openProvider(authToken: string, files = new MemoryFiles(), environment = {}) {
  const logger = recordingLogger();
  const createProvider = await openTokens({
    authToken,
    files,
    environment,
    logger,
    clock: new FakeClock(),
    randomU32: () => 1,
    ttlSeconds: 300,
  });
  const provider = createProvider(
    { appliedIndex: () => 100, lagMs: () => 0, linearizable: () => assert.fail() },
    new AuthState(),
  );
  provider.enable();
  return { provider, logger };
}

const root = { username: "root", authRevision: 4 };
const alice = { username: "alice", authRevision: 4, prefix: "abc", index: 7 };

describe("openTokens", () => {
  it("provides simple tokens and logs etcd's warning", async () => {
    const { provider, logger } = await openProvider("simple");
    assert.equal(logger.lines[0]?.message, "simple token is not cryptographically signed");
    provider.assign(alice);
    assert.deepEqual(provider.identify("abc.6", 4), { username: "alice", authRevision: 4 });
  });

  it("issues no tokens when --auth-token is empty", async () => {
    const { provider } = await openProvider("");
    provider.assign(alice);
    assert.throws(() => provider.issue(alice), {
      message: "etcdserver: authentication failed, invalid user ID or password",
    });
    assert.equal(provider.identify("abc.6", 4), undefined);
  });

  it("rejects malformed and duplicate options", async () => {
    for (const text of ["jwt,sign-method", "jwt,ttl=1s,ttl=2s", "jwt,ttl=a=b", "simple,x", "jwt"]) {
      await assert.rejects(openProvider(text), { message: "auth: invalid auth options" }, text);
    }
  });

  it("signs with a key", async () => {
    const { provider } = await openProvider(
      "jwt,priv-key=k,sign-method=HS256",
      new MemoryFiles({ k: "shared" }),
    );
    const token = await provider.issue(alice);
    assert.deepEqual(await provider.identify(token, 4), { username: "alice", authRevision: 4 });
  });
});

describe("a pre-shared token", () => {
  it("is never a path or a reference, which anyone could guess", async () => {
    const inTmp = join(tmpdir(), "mistyped", "etclite-token");
    const paths = [import.meta.filename, "./secrets/etclite-token", "~/secrets/etclite-token", inTmp];
    const references = [
      "$ETCLITE_ROOT_TOKEN",
      "%ETCLITE_ROOT_TOKEN%",
      "$(ETCLITE_ROOT_TOKEN)",
      `\${A:-${secret}}`,
    ];

    for (const text of [
      ...paths,
      ...references,
      "/not-mounted/etclite/token",
      "secrets/etcd-token.txt",
      "{{.Values.authToken}}",
      "env:ETCLITE_ROOT_TOKEN",
      `"${secret}"`,
    ]) {
      const reason = /is a path|nothing has expanded|in quotes/;
      await assert.rejects(openProvider(text), reason);
      await assert.rejects(openProvider(`\${TOKEN}`, undefined, { TOKEN: text }), reason);
    }

    const random = "/q3Zk/8Jm+Lw0pXc7VbT1sYdRfE=";
    assert.deepEqual((await openProvider(random)).provider.identify(random, 4), root);
  });

  it("authenticates as root with or without the Bearer prefix, and warns about plain text", async () => {
    const { provider, logger } = await openProvider(secret);
    assert.deepEqual(provider.identify(secret, 4), root);
    assert.deepEqual(provider.identify(`Bearer ${secret}`, 4), root);
    assert.deepEqual(provider.identify(`bearer ${secret}`, 4), root);
    for (const other of ["", "x", secret.slice(1), `${secret}x`, secret.toUpperCase()]) {
      assert.equal(provider.identify(other, 4), undefined, other);
    }
    assert.match(logger.lines[0]?.message ?? "", /acts as root and is in plain text/);
    assert.ok(!JSON.stringify(logger.lines).includes(secret));
  });

  it("still issues simple tokens to users", async () => {
    const { provider } = await openProvider(secret);
    provider.assign(alice);
    assert.equal(provider.issue(alice), "abc.6");
    assert.deepEqual(provider.identify("abc.6", 4), { username: "alice", authRevision: 4 });
    provider.invalidateUser("alice");
    assert.equal(provider.identify("abc.6", 4), undefined);
  });

  it("can be read from an environment variable", async () => {
    const reference = "$" + "{TOKEN_1}";
    const { provider, logger } = await openProvider(reference, undefined, { TOKEN_1: secret });
    assert.deepEqual(provider.identify(secret, 4), root);
    assert.deepEqual(logger.lines, []);
    await assert.rejects(openProvider(reference), {
      message: "--auth-token: the variable TOKEN_1 is not set",
    });
  });

  it("can be read from a file, and is reloaded when the file changes", async () => {
    const files = new MemoryFiles({ "/run/token": `${secret}\n` });
    const { provider, logger } = await openProvider("file:/run/token", files);
    assert.deepEqual(provider.identify(secret, 4), root);
    files.write("/run/token", "short");
    await settle();
    assert.match(logger.lines.at(-1)?.message ?? "", /keeping the previous token/);
    assert.deepEqual(provider.identify(secret, 4), root);
    files.write("/run/token", "another-secret-token");
    await settle();
    assert.equal(provider.identify(secret, 4), undefined);
    assert.deepEqual(provider.identify("another-secret-token", 4), root);
    provider.close?.();
    assert.equal(files.watched, 0);
    await assert.rejects(openProvider("file:/missing"), { message: "--auth-token: ENOENT: /missing" });
  });

  it("rejects values that look like a misspelled token type", async () => {
    const texts = [
      "smple",
      "JWT",
      "jwt2",
      "Simple",
      "simple-but-long-enough",
      "jwtpub-key=x,priv-key=yyyyyyy",
    ];
    for (const text of [
      ...texts,
      "jtw,pub-key=a,priv-key=b",
      "sixteen letters and spaces",
      "sixteen-letters-é",
    ]) {
      await assert.rejects(
        openProvider(text),
        /^TokenOptionsError: auth: invalid auth options: --auth-token /,
        text,
      );
    }
  });
});

import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { loadGood, refusal } from "../../config/testing/load.ts";
import { createLogger, silentLogger } from "../../lib/logger.ts";
import { authUserAdd } from "../../requests/auth/user-add.ts";
import { proposalOf } from "../../requests/message-kind.ts";
import type { EnablingServer } from "../../server/auth/enable-at-startup.ts";
import { fakeAuthentication } from "../../server/auth/testing/fake-tokens.ts";
import { startTestServer, type TestServer } from "../../server/testing/test-server.ts";
import { openAuthentication } from "./authentication.ts";
import { enableAuthorization, readRootPassword } from "./enable-authorization.ts";

describe("the password of a root user that --enable-authorization makes", () => {
  let dir = "";
  before(() => {
    dir = mkdtempSync(join(tmpdir(), "etclite-root-"));
  });
  after(() => rmSync(dir, { recursive: true, force: true }));

  const start = () =>
    startTestServer({ authentication: fakeAuthentication(undefined, { startsEnabled: true }) });

  async function enable(test: TestServer, file: string, server: EnablingServer = test.server) {
    const lines: string[] = [];
    const logger = createLogger({ sink: { write: (line) => void lines.push(line) }, wallMs: () => 0 });
    let isDone = false;
    const done = enableAuthorization(server, logger, { isTerminal: false, file }).then(() => {
      isDone = true;
    });
    while (!isDone) await test.run();
    await done;
    return lines.join("");
  }

  it("is in a file of its owner's, and not in what the process prints, where there is no terminal", async () => {
    const test = await start();
    const file = join(dir, "made");
    const log = await enable(test, file);
    const password = readFileSync(file, "utf8").trim();
    assert.match(password, /^[\w-]{24}$/);
    const hash = String.fromCharCode(...test.server.auth.state.user("root")!.password);
    assert.equal(hash, `hash of ${password}`);
    if (process.platform !== "win32") assert.equal(statSync(file).mode & 0o777, 0o600);
    assert.ok(log.includes(JSON.stringify(file)));
    assert.ok(!log.includes(password));
  });

  it("is in no file when another member made root first", async () => {
    const test = await start();
    const file = join(dir, "second");
    let isFirst = true;
    const server: EnablingServer = {
      auth: test.server.auth,
      linearizable: (ready, failed) => test.server.linearizable(ready, failed),
      propose: (request, done) => {
        if (isFirst) {
          isFirst = false;
          assert.ok(existsSync(file), "the password is kept before root has it");
          const root = { name: "root", hashedPassword: btoa("hash of theirs"), options: undefined };
          const theirs = { ...proposalOf(authUserAdd, root), caller: test.server.auth.asRoot };
          test.server.propose(theirs, () => {});
        }
        test.server.propose(request, done);
      },
    };
    await enable(test, file, server);
    assert.equal(test.server.auth.enabled, true);
    assert.ok(!existsSync(file));
  });
});

describe("--root-password-file", () => {
  let dir = "";
  before(() => {
    dir = mkdtempSync(join(tmpdir(), "etclite-given-"));
  });
  after(() => rmSync(dir, { recursive: true, force: true }));

  const given = async (text: string | undefined) => {
    const file = join(dir, "password");
    rmSync(file, { force: true });
    if (text !== undefined) writeFileSync(file, text);
    const { config } = await loadGood({ args: ["--enable-authorization", `--root-password-file=${file}`] });
    return readRootPassword(config);
  };

  it("gives the root user its password, without the line break at its end", async () => {
    assert.equal(await given("one two\n"), "one two");
    assert.equal(await given(" kept \n\n"), " kept \n");
    const test = await startTestServer({
      authentication: fakeAuthentication(undefined, { startsEnabled: true }),
    });
    const lines: string[] = [];
    const logger = createLogger({ sink: { write: (line) => void lines.push(line) }, wallMs: () => 0 });
    const file = join(dir, "none");
    const done = enableAuthorization(test.server, logger, { isTerminal: false, file, given: "chosen" });
    await test.run();
    await done;
    assert.equal(String.fromCharCode(...test.server.auth.state.user("root")!.password), "hash of chosen");
    assert.equal(test.server.auth.enabled, true);
    assert.match(lines.join(""), /password of --root-password-file/);
    assert.ok(!lines.join("").includes("chosen"));
    assert.ok(!existsSync(file));
  });

  it("leaves a root user alone that is there already, and says so", async () => {
    const lines: string[] = [];
    const logger = createLogger({ sink: { write: (line) => void lines.push(line) }, wallMs: () => 0 });
    const test = await startTestServer({
      authentication: fakeAuthentication(undefined, { startsEnabled: true }),
    });
    for (const given of ["first", "first", "second"]) {
      assert.doesNotMatch(lines.join(""), /is not root's/);
      const done = enableAuthorization(test.server, logger, { isTerminal: false, file: "", given });
      await test.run();
      await done;
      await test.run();
    }
    assert.match(lines.join(""), /the password in --root-password-file is not root's/);
    assert.equal(String.fromCharCode(...test.server.auth.state.user("root")!.password), "hash of first");
  });

  it("is refused without a password in it that can be one", async () => {
    await assert.rejects(given("\n"), /--root-password-file: there is no password in /);
    await assert.rejects(given("é".repeat(37)), /is longer than 72 bytes/);
    await assert.rejects(given(undefined), /--root-password-file: ENOENT/);
    const { error } = await refusal({ args: ["--root-password-file=x"] });
    assert.equal(error, "--root-password-file needs --enable-authorization");
  });
});

describe("a root user without a password", () => {
  it("ends a start with --enable-authorization, with what to do", async () => {
    const options = { startsEnabled: true, isPasswordOnly: true };
    const test = await startTestServer({ authentication: fakeAuthentication(undefined, options) });
    const root = { name: "root", hashedPassword: "", options: { noPassword: true } };
    test.server.propose({ ...proposalOf(authUserAdd, root), caller: undefined }, () => {});
    await test.run();
    const place = { isTerminal: false, file: "", given: "chosen" };
    const refused = assert.rejects(
      enableAuthorization(test.server, silentLogger, place),
      /^ConfigError: --enable-authorization: the user root has no password, .*user delete root/,
    );
    await test.run();
    await refused;
  });

  it("can come in where certificates name users, and where tokens come from elsewhere", async () => {
    const dir = mkdtempSync(join(tmpdir(), "etclite-only-"));
    const key = join(dir, "key");
    writeFileSync(key, "a secret of sixteen letters or more".replaceAll(" ", "-"));
    const certificates = ["--client-cert-auth", "--trusted-ca-file=ca", "--cert-file=c", "--key-file=k"];
    const secure = [
      "--listen-client-urls=https://127.0.0.1:1",
      "--advertise-client-urls=https://127.0.0.1:1",
    ];
    const cases: [string[], boolean][] = [
      [[], true],
      [[`--auth-token=jwt,sign-method=HS256,priv-key=${key}`], true],
      [certificates, true],
      [[...certificates, ...secure], false],
      [[`--auth-token=file:${key}`], false],
    ];
    for (const [args, expected] of cases) {
      const { config } = await loadGood({ args });
      const authentication = await openAuthentication(config, silentLogger);
      assert.equal(authentication.isPasswordOnly, expected, args.join(" "));
      authentication.close();
    }
    rmSync(dir, { recursive: true, force: true });
  });
});

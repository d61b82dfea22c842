// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these strings are configuration files.
import assert from "node:assert/strict";
import {
  appendFileSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { gzipSync } from "node:zlib";
import { decodeJoinToken } from "../../../src/cmd/init/join-token.ts";
import { Etcd } from "../../../src/embed/index.ts";
import { exec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { sourceCommand, startFromSource } from "../../framework/source-server.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-edited-"));
after(() => rmSync(root, { recursive: true, force: true }));
const newDir = () => mkdtempSync(join(root, "d-"));
const slow = { timeout: 120_000 };

function etclite(cwd: string, args: string[], variables: Record<string, string> = {}, input = "") {
  const { binary, leadingArgs = [] } = sourceCommand();
  const env = { ...cleanEnvironment(), HOME: cwd, XDG_CONFIG_HOME: cwd, ...variables };
  return exec(binary, [...leadingArgs, ...args], { cwd, env, input });
}

describe("the commands of a host", () => {
  const config = ["--config-file", "etclite.yml"];

  async function configuredHost(...appended: string[]) {
    const dir = newDir();
    const init = await etclite(dir, ["init", ...config, `site=127.0.0.1:${await freePort()}`]);
    assert.equal(init.status, 0, init.stderr);
    appendFileSync(join(dir, "etclite.yml"), `${appended.join("\n")}\n`);
    return dir;
  }

  it(
    "carry an edited file to another host, with its references and without their contents",
    slow,
    async () => {
      const edits = ["enable-console: no", "auto-compaction-retention: 2h", "auth-token: ${TOKEN}"];
      const old = await configuredHost(...edits, "backup-to: /backups/${DEVICE}");
      writeFileSync(join(old, "etclite.yml"), `\ufeff${readFileSync(join(old, "etclite.yml"))}`, "utf16le");

      const printed = await etclite(old, ["utl", "join-token", ...config], { TOKEN: "some-secret-token" });
      assert.match(printed.stderr, /the variable \$\{DEVICE\} \(backup-to\)/);
      assert.doesNotMatch(JSON.stringify(decodeJoinToken(printed.stdout)), /some-secret-token/);

      const dir = newDir();
      const rebuilt = await etclite(dir, ["init", "--from-token", ...config], {}, printed.stdout);
      assert.equal(rebuilt.status, 0, rebuilt.stderr);
      const text = readFileSync(join(dir, "etclite.yml"), "utf8");
      for (const line of ["enable-console: false", ...edits.slice(1), "backup-to: /backups/${DEVICE}"]) {
        assert.ok(text.includes(`\n${line}\n`), text);
      }

      assert.equal((await etclite(dir, ["check-config", ...config], { DEVICE: "a" })).status, 0);
      assert.match((await etclite(dir, ["check-config", ...config])).stderr, /the variable DEVICE is unset/);
    },
  );

  it("print no token for a file that the server rejects", slow, async () => {
    const dir = await configuredHost("enable-console: 'no'");
    const printed = await etclite(dir, ["utl", "join-token", ...config]);
    assert.deepEqual([printed.status, printed.stdout], [1, ""]);
    assert.match(printed.stderr, /etclite\.yml:\d+:17: enable-console/);
  });

  it("print the token and a new secret as JSON", slow, async () => {
    const dir = await configuredHost();
    const json = async (...args) => JSON.parse((await etclite(dir, ["utl", ...args, "-w", "json"])).stdout);

    const plain = await etclite(dir, ["utl", "join-token", ...config]);
    assert.deepEqual(await json("join-token", ...config), { token: plain.stdout.trim() });
    assert.match((await json("secret")).secret, /^etclite-secret-1:[\w-]+$/);
  });

  it("replace no reference with its contents", slow, async () => {
    const dir = await configuredHost("auto-compaction-retention: ${KEEP}");
    const own = readFileSync(join(dir, "etclite.yml"), "utf8");
    writeFileSync(join(dir, "etclite.yml"), own.replace(/.*KEEP.*\n/, ""));
    const literal = (await etclite(dir, ["utl", "join-token", ...config])).stdout;

    writeFileSync(join(dir, "etclite.yml"), own);
    const joined = await etclite(dir, ["join", ...config], { KEEP: "24h" }, literal);
    assert.equal(joined.status, 0, joined.stderr);
    assert.equal(readFileSync(join(dir, "etclite.yml"), "utf8"), own);
  });
});

describe("a mistaken path", () => {
  it("stops a new member, and is a problem of one that has data", slow, async () => {
    const dir = newDir();
    const flags = ['--backup-to="s3://archive/site"'];
    await assert.rejects(startFromSource({ dir, flags }), /it starts with a quote/);

    await (await startFromSource({ dir })).stop();
    const server = await startFromSource({ dir, flags });
    const status = await etclite(dir, ["ctl", "status", "--endpoints", server.url]);
    await server.stop();

    assert.equal(status.status, 1);
    assert.match(status.stdout + status.stderr, /--backup-to is .* it starts with a quote/);
    assert.ok(!existsSync('"s3:') && !existsSync(join(dir, '"s3:')));
  });

  it("is found by check-config, as is a mistaken token", slow, async () => {
    for (const [flag, reason] of [
      ["--backup-to=~/b", /only a shell expands/],
      ["--backup-to=s3:/bucket", /invalid backup target/],
      ["--auth-token=/not-mounted/etclite/token", /is a path/],
    ] as const) {
      const { status, stderr } = await etclite(newDir(), ["check-config", flag]);
      assert.equal(status, 1);
      assert.match(stderr, reason);
    }
  });

  it("is created by no command", slow, async () => {
    const dir = newDir();
    for (const args of [
      ["run", "--data-dir=~/d", "--", "true"],
      ["init", "--config-file=~/e.yml"],
      ["init", "--backup-to=~/b"],
    ]) {
      assert.match((await etclite(dir, args)).stderr, /only a shell expands "~"/);
    }
    assert.ok(!readdirSync(dir).includes("~"));
  });

  it("is no directory of an embedded store", async () => {
    await assert.rejects(Etcd.start({ dataDir: ":memory:" }), /use \{ memory: true \}/);
    await assert.rejects(Etcd.start({ dataDir: "file:///tmp/a" }), /dataDir is .* it is a URL/);
    await assert.rejects(Etcd.start({ dataDir: newDir(), backupTo: "~/b" }), /only a shell expands/);
  });
});

describe("a compressed snapshot", () => {
  it("is called that", slow, async () => {
    const dir = newDir();
    writeFileSync(join(dir, "s.db"), gzipSync(Buffer.alloc(4096)));
    const { stderr } = await etclite(dir, ["utl", "snapshot", "restore", "s.db"]);
    assert.match(stderr, /s\.db is compressed with gzip/);
  });
});

import assert from "node:assert/strict";
import { mkdirSync, readFileSync, readlinkSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, it } from "node:test";
import { parse } from "yaml";
import { exec, mustExec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { sourceCommand } from "../../framework/source-server.ts";

it("init does not replace a device that is named as the context file", {
  skip: process.platform === "win32" && "needs /dev/null",
}, async () => {
  const dir = scratchDir("init-context", {});
  const link = join(dir, "null");
  symlinkSync("/dev/null", link);

  const { binary, leadingArgs = [] } = sourceCommand();
  const words = ["init", `node1=127.0.0.1:${await freePort()}`, `--config-file=${join(dir, "etclite.yml")}`];
  const { status, stderr } = await exec(binary, [...leadingArgs, ...words], {
    env: { ETCDCTL_CONFIG: link },
  });
  assert.equal(status, 0, stderr);
  assert.match(stderr, /Cannot add a context \(cannot write a context to /);
  assert.equal(readlinkSync(link), "/dev/null");
});

describe("the context of a host that is configured again", () => {
  const slow = { timeout: 120_000 };

  /** Runs `init` with its files in the subdirectory `name`, and returns the token and the current context. */
  async function init(dir: string, name: string, token?: string) {
    const { binary, leadingArgs = [] } = sourceCommand();
    const address = `127.0.0.1:${await freePort()}`;
    const file = join(dir, name, "etclite.yml");
    mkdirSync(dirname(file), { recursive: true });

    const words = ["init", `node1=${address}`, `--config-file=${file}`, ...(token ? ["--from-token"] : [])];
    const env = { ...cleanEnvironment(), ETCDCTL_CONFIG: join(dir, "ctl.yaml") };
    const { stdout } = await mustExec(binary, [...leadingArgs, ...words], { env, input: token });

    const contexts = parse(readFileSync(env.ETCDCTL_CONFIG, "utf8"));
    const current = contexts.contexts[contexts["current-context"]];
    const isOwn = current["config-file"] === file && current.endpoints === `https://${address}`;
    return { token: stdout, isOwn: isOwn && current["cluster-secret-file"].startsWith(dirname(file)) };
  }

  it("follows a rebuild to its new files and address", slow, async () => {
    const dir = scratchDir("init-context");
    const { token } = await init(dir, "first");
    assert.ok((await init(dir, "beside", token)).isOwn);

    rmSync(join(dir, "beside"), { recursive: true });
    assert.ok((await init(dir, "beside", token)).isOwn);
  });

  it("becomes the current one only if the files of that are gone", slow, async () => {
    const dir = scratchDir("init-context");
    await init(dir, "first");
    assert.equal((await init(dir, "second")).isOwn, false);

    rmSync(join(dir, "first"), { recursive: true });
    assert.ok((await init(dir, "third")).isOwn);
  });
});

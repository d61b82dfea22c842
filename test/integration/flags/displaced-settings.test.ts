/** Tests what a client sees of a member with data, whose configuration file displaces a protection. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { exec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { sourceCommand, startFromSource } from "../../framework/source-server.ts";

it("a member serves only its status until authentication is enabled", { timeout: 180_000 }, async () => {
  const dir = scratchDir("displaced");
  const [clientPort, peerPort] = [await freePort(), await freePort()];
  const url = `http://127.0.0.1:${clientPort}`;
  const configFile = join(dir, "etclite.yml");
  const settings = {
    "data-dir": join(dir, "data"),
    "listen-client-urls": url,
    "advertise-client-urls": url,
    "listen-peer-urls": `http://127.0.0.1:${peerPort}`,
    "bcrypt-cost": 4,
  };
  writeFileSync(configFile, JSON.stringify(settings));

  const { binary, leadingArgs = [] } = sourceCommand();
  const ctl = (...args: string[]) => exec(binary, [...leadingArgs, "ctl", `--endpoints=${url}`, ...args]);
  const succeeds = async (...args: string[]) => {
    const { status, stdout, stderr } = await ctl(...args);
    assert.equal(status, 0, stderr);
    return stdout;
  };
  const whileRunning = async (flags: string[], work: () => Promise<unknown>) => {
    const server = await startFromSource({ dir, clientPort, peerPort, configFile, flags });
    await work().finally(() => server.stop());
  };

  await whileRunning([], () => succeeds("put", "k", "hidden"));

  await whileRunning(["--enable-authorization"], async () => {
    const calls = [
      ["get", "k"],
      ["snapshot", "save", join(dir, "copy.db")],
      ["user", "add", "root:taken"],
      ["member", "add", "m2", "--learner", `--peer-urls=http://127.0.0.1:${await freePort()}`],
    ];
    for (const args of calls)
      assert.match((await ctl(...args)).stderr, /authentication was requested/, args[0]);

    const response = await fetch(`${url}/v3/kv/range`, { method: "POST", body: '{"key":"aw=="}' });
    assert.match(await response.text(), /authentication was requested/);

    const { status, stdout } = await ctl("status", "-w", "json");
    assert.equal(status, 1);
    assert.match(JSON.parse(stdout).members[0].problems[0].text, /^--enable-authorization is ignored/);
  });

  await whileRunning([], async () => {
    await succeeds("user", "add", "root:known");
    await succeeds("auth", "enable");
  });

  await whileRunning(["--enable-authorization"], async () =>
    assert.match(await succeeds("--user=root:known", "get", "k"), /hidden/),
  );
});

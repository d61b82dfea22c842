/** Tests `etclite dev`, which runs a local development cluster. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { it } from "node:test";
import { killOnExit } from "../../support/exec.ts";
import { sourceCommand } from "../../support/source-server.ts";

it("etclite dev prints its endpoints and exits on Ctrl+C", { timeout: 120_000 }, async () => {
  const { binary, leadingArgs = [] } = sourceCommand();
  const child = spawn(binary, [...leadingArgs, "dev", "--members=3"], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  killOnExit(child);
  const ended = new Promise((resolve) => child.once("exit", resolve));
  let output = "";
  for await (const chunk of child.stdout) {
    output += chunk;
    if (output.includes("Ctrl+C")) break;
  }
  const endpoints = /ETCDCTL_ENDPOINTS=(\S+)/.exec(output)?.[1]?.split(",") ?? [];
  assert.equal(endpoints.length, 3, output);
  const ids = new Set<string>();
  for (const endpoint of endpoints) {
    const response = await fetch(`${endpoint}/v3/cluster/member/list`, { method: "POST", body: "{}" });
    const { header, members } = (await response.json()) as {
      header: { member_id: string };
      members: unknown[];
    };
    assert.equal(members.length, 3);
    ids.add(header.member_id);
  }
  assert.equal(ids.size, 3);
  process.kill(child.pid!, "SIGINT");
  assert.equal(await ended, 0);
});

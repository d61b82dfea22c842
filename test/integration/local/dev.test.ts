/** Tests `etclite dev`, which runs a local development cluster. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { request } from "node:http";
import { createServer } from "node:net";
import { devNull } from "node:os";
import { it } from "node:test";
import { exec, killOnExit } from "../../framework/exec.ts";
import { requestAsPage, upgradeHeaders } from "../../framework/page-request.ts";
import { sourceCommand, sourceMain } from "../../framework/source-server.ts";

const post = (url: string, headers: Record<string, string>): Promise<number | undefined> =>
  new Promise((resolve, reject) => {
    request(url, { method: "POST", headers, agent: false }, (response) =>
      resolve(response.resume().statusCode),
    )
      .on("error", reject)
      .end();
  });

it("etclite dev prints its endpoints, accepts commands and exits on Ctrl+C", {
  timeout: 120_000,
}, async () => {
  // Also verifies that every runtime can run the sources.
  const { binary, leadingArgs = [] } = sourceCommand(sourceMain);
  const admitted = ["--cors=https://app.example", "--host-whitelist=tunnel.example"];
  const args = ["dev", "--members=3", "--port=0", "--max-txn-ops", "1", ...admitted];
  const child = spawn(binary, [...leadingArgs, ...args], {
    stdio: ["pipe", "pipe", "inherit"],
    env: { ...process.env, ETCDCTL_CONFIG: devNull },
  });
  killOnExit(child);
  const ended = new Promise((resolve) => child.once("exit", resolve));
  let output = "";
  child.stdout.on("data", (chunk) => (output += chunk));
  const printed = async (text: string) => {
    while (!output.includes(text)) await once(child.stdout, "data");
  };
  await printed("Ctrl+C");
  const endpoints = /ETCDCTL_ENDPOINTS=(\S+)/.exec(output)?.[1]?.split(",") ?? [];
  assert.equal(endpoints.length, 3, output);
  assert.doesNotMatch(output, /is in use/);
  assert.doesNotMatch(output, /current context/);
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
  const put = { requestPut: { key: "YQ==" } };
  const txn = await fetch(`${endpoints[0]}/v3/kv/txn`, {
    method: "POST",
    body: JSON.stringify({ success: [put, put] }),
  });
  assert.match(await txn.text(), /too many operations/);

  const range = (headers: Record<string, string>) =>
    requestAsPage(`${endpoints[0]}/v3/kv/range`, headers, '{"key":"YQ=="}');
  assert.match(await range({ origin: "https://app.example", host: "tunnel.example" }), /^200 /);
  assert.match(await range({ origin: "http://localhost:5173" }), /^200 /);
  assert.match(await range({ origin: "https://other.example" }), /^403 .*--cors/);

  const control = /^Faults: +(\S+)\/console$/m.exec(output)![1]!;
  assert.equal(await post(`${control}/kill/m2`, { Origin: "https://example.com" }), 403);
  assert.equal(await post(`${control}/kill/m2`, { Host: "rebound.example.com" }), 403);
  assert.equal(await post(`${control}/env`, { Origin: endpoints[0]! }), 403);
  assert.equal(await post(`${endpoints[0]}/kill/m2`, {}), 404);
  assert.equal(await post(`${control}/delay/m2/5`, {}), 400);
  assert.equal(await post(`${control}/delay/m2/5ms`, { Origin: endpoints[0]! }), 200);

  child.stdin.end("kill m1\n");
  await printed("m1 is killed\n");
  await assert.rejects(post(`${endpoints[0]}/version`, {}), { code: "ECONNREFUSED" });
  const status = await exec(binary, [...leadingArgs, "dev", "status", "--port", new URL(endpoints[0]!).port]);
  assert.match(status.stdout, /^m1 .* killed\nm2 .* running.*, delayed by 5ms\nm3 .* running/);

  const script = 'eval "$("$@")"; echo "$ETCDCTL_ENDPOINTS $ETCDCTL_DISCOVERY_SRV$ETCDCTL_USER."';
  const envCommand = [binary, ...leadingArgs, "dev", "env", "--port", new URL(endpoints[0]!).port];
  const env = { ...process.env, ETCDCTL_DISCOVERY_SRV: "example.com", ETCDCTL_USER: "root" };
  const evaluated = await exec("sh", ["-c", script, "sh", ...envCommand], { env });
  assert.equal(evaluated.stdout, `${endpoints.join()} .\n`, "env removes the variables of another cluster");

  process.kill(child.pid!, "SIGINT");
  assert.equal(await ended, 0);
});

it("etclite run serves no page of another site, and names the flags", { timeout: 120_000 }, async () => {
  const { binary, leadingArgs = [] } = sourceCommand(sourceMain);
  const args = [...leadingArgs, "run", "--", "sh", "-c", "echo $ETCDCTL_ENDPOINTS; read -r _"];
  const child = spawn(binary, args, { stdio: ["pipe", "pipe", "inherit"] });
  killOnExit(child);
  const url = `${String((await once(child.stdout, "data"))[0]).trim()}/v3/watch`;

  const origin = "https://other.example";
  assert.match(await requestAsPage(url, { origin }, "{}"), /^403 .*--cors/);
  assert.match(await requestAsPage(url, { origin, ...upgradeHeaders }), /^403 /);
  assert.match(await requestAsPage(url, { host: "other.example" }, "{}"), /^421 .*--host-whitelist/s);
  assert.match(await requestAsPage(url, { origin: "http://localhost:5173", ...upgradeHeaders }), /^101 /);

  child.stdin.end("\n");
  await once(child, "exit");
});

it("etclite dev warns that default clients reach another server on 2379", { timeout: 120_000 }, async () => {
  const other = createServer((socket) => socket.destroy()).listen(2379, "127.0.0.1");
  // A server that already runs on this host serves the same purpose.
  await once(other, "listening").catch((error) => assert.equal(error.code, "EADDRINUSE"));

  const { binary, leadingArgs = [] } = sourceCommand();
  const child = spawn(binary, [...leadingArgs, "dev"], { stdio: ["ignore", "pipe", "inherit"] });
  killOnExit(child);
  const exited = once(child, "exit");
  let output = "";
  for await (const chunk of child.stdout) {
    output += chunk;
    if (output.includes("Ctrl+C")) break;
  }
  child.kill("SIGINT");
  await exited;
  other.close();

  assert.match(output, /^Port 2379 is in use\. .*connect\(\)/m);
});

/** Tests that etclite's own commands print the names of members and users as text. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { encode } from "../../../src/codec/messages.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import type { GrpcHandler } from "../../../src/transport/grpc.ts";
import { TestServer } from "../../../src/transport/testing/test-server.ts";
import { exec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { scratchDir } from "../../framework/scratch.ts";
import type { ServerProcess } from "../../framework/server-process.ts";
import { sourceCommand, startFromSource } from "../../framework/source-server.ts";

const name = "a\x1b[2J\nb\u009b";
const shownName = String.raw`a\x1b[2J\x0ab\x9b`;

function assertShowsName(output: string): void {
  assert.ok(output.includes(shownName), output);
  assert.doesNotMatch(output.replaceAll("\n", ""), /\p{Cc}/u);
}

describe("a name with control characters", () => {
  const dir = scratchDir("stored-names", {});
  const backups = join(dir, "backups");
  let server: ServerProcess;
  const timeouts = ["--dial-timeout=1m", "--command-timeout=1m"];
  const run = (...words: string[]) => ctl([...words, "--endpoints", server.url, ...timeouts]);

  before(async () => {
    const [clientPort, peerPort] = [await freePort(), await freePort()];
    const settings = {
      name,
      "data-dir": join(dir, "data"),
      "listen-client-urls": `http://127.0.0.1:${clientPort}`,
      "advertise-client-urls": `http://127.0.0.1:${clientPort}`,
      "listen-peer-urls": `http://127.0.0.1:${peerPort}`,
      "backup-to": backups,
      "backup-delay": "1s",
      "audit-log": join(dir, "audit.log"),
    };
    const configFile = join(dir, "etclite.yml");
    writeFileSync(configFile, JSON.stringify(settings).replaceAll("\u009b", "\\u009b"));
    server = await startFromSource({ dir, clientPort, peerPort, configFile });
  });
  after(() => server?.stop(5_000));

  it("stays text in status and top", async () => {
    assertShowsName((await run("status")).out);
    assertShowsName((await run("top", "--count=1")).out);

    const { out } = await run("status", "-w", "json");
    assert.doesNotMatch(out.trim(), /\p{Cc}/u);
    assert.equal(JSON.parse(out).members[0].name, name);
  });

  it("stays text in the list of backups and in a drill", async () => {
    const { binary, leadingArgs = [] } = sourceCommand();
    const utl = async (...words: string[]) =>
      (await exec(binary, [...leadingArgs, "utl", ...words, "--from", backups])).stdout;
    await eventually("the backup has a recovery point", async () => /revisions/.test(await utl("backups")));

    assertShowsName(await utl("backups"));
    assertShowsName(await utl("backups", "-w", "table"));
    assertShowsName(await utl("drill"));
  });

  it("stays text in the lists of certificates and of a witness's members", async () => {
    const responses = {
      TrustStatus: encode("TrustStatusResponse", { certificates: [{ user: name, serial: "01" }] }),
      WitnessStatus: encode("WitnessStatusResponse", { members: [{ name, witness_id: "1" }] }),
    };
    const routes = new Map<string, GrpcHandler>();
    for (const [method, response] of Object.entries(responses))
      routes.set(`/etclitepb.Admin/${method}`, {
        kind: "single",
        onRequest: (call) => call.respond(response),
      });

    const member = await TestServer.start({ routes });
    const endpoints = `--endpoints=127.0.0.1:${member.port}`;
    try {
      assertShowsName((await ctl(["cert", "list", endpoints])).out);
      assertShowsName((await ctl(["witness", "status", endpoints])).out);
    } finally {
      await member.stop();
    }
  });

  it("stays text as the author in a history", async () => {
    const commands = [
      ["user", "add", "root:secret"],
      ["user", "add", `${name}:secret`],
      ["user", "grant-role", name, "root"],
      ["auth", "enable"],
      ["put", "key", "value", `--user=${name}:secret`],
    ];
    for (const words of commands) {
      const { status, err } = await run(...words);
      assert.equal(status, 0, err);
    }

    const history = async () => (await run("history", "key", "--user=root:secret")).out;
    await eventually("the author is known", async () => /127\.0\.0\.1/.test(await history()));
    assertShowsName(await history());
  });
});

/** A halted member closes its client port while a peer serves, and otherwise reports its error there. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import { databaseOf, fillFile } from "../../framework/corrupt-files.ts";
import { exec } from "../../framework/exec.ts";
import { httpGet, httpPost } from "../../framework/http.ts";
import { sourceCommand } from "../../framework/source-server.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-halted-"));
after(() => rmSync(dir, { recursive: true, force: true }));

async function halt(cluster: Cluster, member: ClusterMember): Promise<void> {
  await member.stop();
  fillFile(databaseOf(member.dataDir), 0x55);
  await cluster.startMember(member);
}

async function reportsHalt({ clientPort }: ClusterMember): Promise<boolean> {
  const { status, body } = await httpPost(clientPort, "/v3/kv/put", "{}");
  return status === 503 && body.includes("halted by corruption");
}

it("a halted member is absent while a peer serves, and open once all have halted", {
  timeout: 240_000,
}, async () => {
  const settings = {
    "heartbeat-interval": 50,
    "election-timeout": 500,
    "unsafe-no-fsync": true,
    recovery: "manual",
  };
  const cluster = await Cluster.start({ dir, size: 3, settings });
  const [first, second, third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
  const squatter = createServer((socket) => socket.destroy());
  try {
    await halt(cluster, first);
    await eventually(
      "a peer lists the problem",
      async () =>
        (await httpGet(second.clientPort, "/metrics")).body.includes('etclite_problems{kind="absent"'),
      despiteErrors,
    );
    await eventually(
      "the port is closed",
      () =>
        httpGet(first.clientPort, "/livez").then(
          () => false,
          ({ code }) => code === "ECONNREFUSED",
        ),
      despiteErrors,
    );

    const { binary, leadingArgs = [] } = sourceCommand();
    await eventually(
      "`ctl status` has the reason",
      async () => {
        const { stdout } = await exec(binary, [
          ...leadingArgs,
          "ctl",
          `--endpoints=${cluster.urls.join()}`,
          "status",
        ]);
        return (
          /^n1: has closed its client ports, because it is halted by corruption/m.test(stdout) &&
          !stdout.includes("nothing listens")
        );
      },
      despiteErrors,
    );

    await once(squatter.listen(first.clientPort, "127.0.0.1"), "listening");
    await Promise.all([halt(cluster, second), halt(cluster, third)]);
    await eventually(
      "it finds its port in use",
      () => first.log().includes("failed to reopen the client ports"),
      despiteErrors,
    );
    squatter.close();

    for (const member of cluster.members)
      await eventually(`${member.name} reports its error`, () => reportsHalt(member), despiteErrors);
    assert.match((await httpGet(first.clientPort, "/metrics")).body, /^etcd_server_has_leader 0$/m);
  } finally {
    if (squatter.listening) squatter.close();
    await cluster.close();
  }
});

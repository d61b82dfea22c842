/** A release with `sharedLog.url`, against a PostgreSQL server on the node. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { hostAddress } from "../../framework/containers/host.ts";
import { CodeBlocks } from "../../framework/document-session.ts";
import { ownerPassword, PostgresServer } from "../../framework/postgres.ts";
import { runRestoreStep } from "../../framework/restore-procedure.ts";
import { slowRetries } from "./node.ts";
import { assertOnlyMembersReachPeerPort } from "./peer-port.ts";
import { passesProbe, type Release, type Step } from "./release.ts";

export async function sharedLogSteps(release: Release, step: Step): Promise<void> {
  const postgres = await PostgresServer.start({ tls: true, settings: { listen_addresses: "*" } });
  const guide = new CodeBlocks("docs/operations/shared-log.md");
  const assertHasData = async () =>
    assert.equal(await release.ctl("get --prefix etclite- --print-value-only"), "kept\nkept\nkept");

  await step("three members replicate over peer TLS, and the commands in the notes work", async () => {
    // The server's certificate does not list the address at which the Pods reach it.
    const url = `postgres://etclite@${hostAddress}:${postgres.port}/etclite?sslmode=verify-ca`;
    await release.createSecrets({
      db: { password: ownerPassword, "ca.crt": readFileSync(postgres.caFile, "utf8") },
    });
    await release.install({ sharedLog: { url, passwordSecret: "db", caSecret: "db" } });

    for (const { name } of await release.untilReady(3)) await release.ctl(`put ${name} kept`, name);
    await release.runNotes();
    await release.assertVoters(3);
    await assertOnlyMembersReachPeerPort(release);
  });

  await step("a database outage fails readiness, but not liveness", async () => {
    const before = await release.pods();
    await postgres.stop();
    for (const pod of before)
      assert.deepEqual([await passesProbe(pod, "/livez"), await passesProbe(pod, "/readyz")], [true, false]);

    await postgres.restart();
    await eventually("the members serve again", assertHasData, slowRetries);
    assert.deepEqual(await release.untilReady(3), before);
  });

  await step("one new Pod has the data after all Pods were deleted", async () => {
    await release.upgrade("initialClusterState=existing");
    await release.run(guide.take("--replicas=0"));

    postgres.pause();
    await release.run("kubectl scale deployment/etclite --replicas=1");
    await eventually(
      "the Pod is live before it has any data",
      async () => {
        const [pod] = await release.pods();
        assert.deepEqual([pod?.isStarted, pod?.isReady], [true, false]);
      },
      slowRetries,
    );

    postgres.resume();
    await release.untilReady(1);
    await assertHasData();
  });

  await step("the documented restore works with Pods that may not create a log", async () => {
    const { binary, dir } = release.node.setup;
    const site = { server: postgres, schema: "etclite", binary, dir };
    await runRestoreStep("pg_dump", site);
    const { revision } = JSON.parse(await release.ctl("put etclite-lost lost --write-out=json")).header;

    await release.run(guide.take("--replicas=0"));
    await runRestoreStep("pg_restore", site);
    await runRestoreStep("utl mark-restored", site);
    await release.run(guide.take("--replicas=2"));

    await assertHasData();
    await assert.rejects(release.ctl(`get etclite-lost --rev=${revision}`), /has been compacted/);
    await release.assertVoters(2);
  });
  await postgres.stop();
}

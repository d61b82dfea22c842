/** A release with the default values: its bootstrap and its peer port. */
import assert from "node:assert/strict";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { slowRetries } from "./node.ts";
import { assertOnlyMembersReachPeerPort } from "./peer-port.ts";
import { passesProbe, type Release, type Step } from "./release.ts";

export async function defaultSteps(release: Release, step: Step): Promise<void> {
  const { node, namespace } = release;

  await step("members that wait for the last initial member are live but not ready", async () => {
    // The third Pod is not scheduled until its volume exists.
    const resources = { requests: { storage: "8Gi" } };
    const spec = { volumeName: "late", storageClassName: "", accessModes: ["ReadWriteOnce"], resources };
    await node.create({
      apiVersion: "v1",
      kind: "PersistentVolumeClaim",
      metadata: { name: "data-etclite-2", namespace },
      spec,
    });
    await release.install({});

    const waiting = await eventually(
      "two Pods have started",
      async () => {
        const pods = await release.pods();
        assert.deepEqual(
          pods.map(({ isStarted }) => isStarted),
          [true, true, false],
        );
        return pods.slice(0, 2);
      },
      slowRetries,
    );
    for (const pod of waiting)
      assert.deepEqual([await passesProbe(pod, "/livez"), await passesProbe(pod, "/readyz")], [true, false]);
  });

  await step("three members start, and the commands in the notes work", async () => {
    await node.create(node.volume("late", ""));
    await release.untilReady(3);
    await release.runNotes();
  });
  await step("the peer port rejects clients without the peer certificate", () =>
    assertOnlyMembersReachPeerPort(release),
  );

  await step("a regenerated peer certificate is adopted without a restart", async () => {
    const before = await release.pods();
    await release.run("kubectl delete secret/etclite-members-generated-tls");
    await release.upgrade("replicas=3");

    // The new Pod has only the new certificate.
    await release.run("kubectl delete pod/etclite-2");
    const pods = await release.untilReady(3);
    assert.deepEqual(pods.slice(0, 2), before.slice(0, 2));
    await eventually(
      "all members use the new certificate",
      () => assertOnlyMembersReachPeerPort(release),
      slowRetries,
    );
    await release.assertVoters(3);
  });

  await step("one member starts without persistence", async () => {
    await release.run("helm uninstall etclite; kubectl delete pvc --all");
    await release.install({ replicas: 1, persistence: { enabled: false } });
    await release.untilReady(1);
    await release.runNotes();
  });
}

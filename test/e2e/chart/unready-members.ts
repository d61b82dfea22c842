/** Which upgrades the chart rejects while members are down, and which Pods the others replace. */
import assert from "node:assert/strict";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import type { Report } from "../../framework/report.ts";
import { chartDir, type Values } from "./helm.ts";
import { type Context, installs, podsOf, run, setReady, slow } from "./releases.ts";

const image = { repository: "registry.example.com/etclite", tag: "first" };
const tagged = (tag: string): Values => ({ image: { tag } });
const memberIsDown = /would restart a ready member while another is down \(not ready: etclite-0\)/;

/** Installs one member for each element of `readiness`. */
async function releaseWith(
  context: Context,
  namespace: string,
  readiness: readonly boolean[],
  initial: Values = {},
) {
  const { client } = context;
  const setPath = `/apis/apps/v1/namespaces/${namespace}/statefulsets/etclite`;
  const podPath = (ordinal: number) => `/api/v1/namespaces/${namespace}/pods/etclite-${ordinal}`;
  const report = (ordinal: number, isReady: boolean) =>
    setReady(context, namespace, `etclite-${ordinal}`, isReady);

  await installs(context, namespace, { image, replicas: readiness.length, ...initial });
  for (const [ordinal, isReady] of readiness.entries()) await report(ordinal, isReady);
  const installed = await podsOf(context, namespace);

  const helm = (args: readonly string[], values: Values = {}) => run(context, namespace, args, values);
  const upgrade = (values: Values) => helm(["upgrade", "etclite", chartDir, "--reuse-values"], values);
  return {
    setPath,
    podPath,
    report,
    helm,
    upgrade,

    /** Resolves with the error message. The StatefulSet must be unchanged. */
    async assertRejected(values: Values, reason: RegExp): Promise<string> {
      const before = await client.get(setPath);
      const message = await upgrade(values).then(() => "the upgrade was accepted", String);
      assert.match(message, reason);
      assert.deepEqual((await client.get(setPath))["spec"], before["spec"]);
      return message;
    },

    untilRuns(ordinal: number, tag: string): Promise<void> {
      const hasTag = async () =>
        (await client.get(podPath(ordinal)))["spec"].containers[0].image.endsWith(`:${tag}`);
      return eventually(`etclite-${ordinal} has the image ${tag}`, hasTag, { ...slow, retryOnError: true });
    },

    /** Waits for the controller to act on the last change, and asserts that it has spared these Pods. */
    async assertUntouched(...ordinals: number[]): Promise<void> {
      const isObserved = async () => {
        const { metadata, status } = await client.get(setPath);
        return status.observedGeneration === metadata["generation"];
      };
      await eventually("the controller has seen the change", isObserved, slow);

      const now = await podsOf(context, namespace);
      for (const name of ordinals.map((ordinal) => `etclite-${ordinal}`))
        assert.equal(now.get(name), installed.get(name), `${name} was deleted`);
    },
  };
}

export async function unreadyMemberChecks(context: Context, dir: string, report: Report): Promise<void> {
  await report.check("with a member down, an upgrade is rejected until that member is back", async () => {
    const release = await releaseWith(context, "down", [false, true, true]);
    await release.assertRejected(tagged("second"), memberIsDown);
    await release.assertRejected({ ...tagged("second"), replicas: 4 }, memberIsDown);

    await release.report(0, true);
    await release.report(1, false);
    await release.assertRejected({ extraArgs: ["--log-level=debug"] }, /not ready: etclite-1\)/);
    await release.assertUntouched(0, 1, 2);

    await release.report(1, true);
    await release.upgrade(tagged("second"));
    await release.untilRuns(2, "second");
  });

  await report.check("a terminating or missing Pod counts as a member that is down", async () => {
    const { client } = context;
    const release = await releaseWith(context, "gone", [true, true, true]);
    const pod = release.podPath(0);
    await client.patch(pod, { metadata: { finalizers: ["example.com/stopping"] } });
    await client.delete(pod);
    await release.assertRejected(tagged("second"), memberIsDown);

    // The controller cannot recreate a Pod whose service account is missing.
    await client.delete("/api/v1/namespaces/gone/serviceaccounts/etclite");
    await client.patch(pod, { metadata: { finalizers: null } });
    await release.assertRejected(tagged("second"), memberIsDown);
  });

  await report.check("with a member down, changes that restart no Pod are accepted", async () => {
    const release = await releaseWith(context, "resized", [false, true, true]);
    await release.upgrade({ replicas: 4 });
    await release.untilRuns(3, "first");
    await release.upgrade({ replicas: 3 });
    await release.upgrade({ service: { annotations: { team: "shop" } } });
    await release.assertUntouched(0, 1, 2);

    for (const flags of [[], ["--is-upgrade"], ["--dry-run=server"]])
      await release.helm(["template", "etclite", chartDir, ...flags], { image: { ...image, tag: "second" } });
  });

  await report.check("the printed override applies to one revision, also with --reuse-values", async () => {
    const release = await releaseWith(context, "forced", [false, true, true]);
    const message = await release.assertRejected(tagged("second"), memberIsDown);
    const [flag] = /--set forceUpgradeRevision=\d+/.exec(message)!;
    await release.helm(
      ["upgrade", "etclite", chartDir, "--reuse-values", ...flag.split(" ")],
      tagged("second"),
    );

    // As the README advises. From Kubernetes 1.37, the controller may have done that already.
    await context.client.send("DELETE", release.podPath(0));
    await release.untilRuns(0, "second");
    await release.assertRejected(tagged("third"), /not ready: etclite-0\).*forceUpgradeRevision=3,/);
  });

  await report.check("an upgrade repairs a failed rollout", async () => {
    const release = await releaseWith(context, "repaired", [true, true, true]);
    for (const tag of ["broken", "repaired"]) {
      await release.upgrade(tagged(tag));
      await release.untilRuns(2, tag);
    }
    await release.assertUntouched(0, 1);
  });

  await report.check("a rollback is accepted where an upgrade is not", async () => {
    const release = await releaseWith(context, "rolled-back", [true, true, true]);
    await release.upgrade(tagged("broken"));
    await release.untilRuns(2, "broken");
    await release.report(0, false);
    await release.assertRejected(tagged("first"), memberIsDown);
    const where = [`--kubeconfig=${context.kubeconfig}`, "--namespace=rolled-back"];
    const { status, stderr } = await context.helm.plain(["rollback", "etclite", "1", ...where]);
    assert.equal(status, 0, stderr);
    await release.untilRuns(2, "first");

    // The rollback has restored the checksum too.
    await release.report(2, true);
    await release.upgrade({ replicas: 4 });
    await release.assertUntouched(1);
  });

  await report.check("an upgrade repairs an installation that never became ready", async () => {
    const release = await releaseWith(context, "never-ready", [false, false, false]);
    await release.upgrade(tagged("second"));
    for (const ordinal of [2, 1, 0]) {
      await release.untilRuns(ordinal, "second");
      await release.report(ordinal, true);
    }
  });

  await report.check("an upgrade cannot both delete one member and restart another", async () => {
    const release = await releaseWith(context, "shrunk", [true, true, true, false]);
    await release.assertRejected({ ...tagged("second"), replicas: 3 }, /while it deletes etclite-3/);
    await release.upgrade({ replicas: 3 });
    await release.assertUntouched(0, 1, 2);
  });

  await report.check("the documented step from two members to one is accepted", async () => {
    const { upgrade } = await releaseWith(context, "last", [true, false], { initialClusterState: "new" });
    await upgrade({ replicas: 1, initialClusterState: "auto" });
  });

  await report.check("a StatefulSet without a checksum is protected too", async () => {
    const release = await releaseWith(context, "unmarked", [false, true, true]);
    await context.client.patch(release.setPath, {
      metadata: { annotations: { "checksum/pod-template": null } },
    });
    await release.assertRejected(tagged("second"), memberIsDown);
  });

  await report.check("in a subchart, the printed override has the alias", async () => {
    const parent = join(dir, "parent-of-locks");
    cpSync(chartDir, join(parent, "charts", "etclite"), { recursive: true });
    const dependencies = [{ name: "etclite", version: "*", alias: "locks" }];
    writeFileSync(
      join(parent, "Chart.yaml"),
      JSON.stringify({ apiVersion: "v2", name: "shop", version: "1.0.0", dependencies }),
    );

    const helm = (args: readonly string[], locks: Values) => run(context, "shop", args, { locks });
    await helm(["install", "shop", parent, "--create-namespace"], { image });
    const isReady = () => setReady(context, "shop", "shop-locks-2");
    await eventually("the last Pod is ready", isReady, { ...slow, retryOnError: true });

    const upgrade = ["upgrade", "shop", parent, "--reuse-values"];
    await assert.rejects(helm(upgrade, tagged("second")), /--set locks\.forceUpgradeRevision=2,/);
    await helm([...upgrade, "--set=locks.forceUpgradeRevision=2"], tagged("second"));
  });
}

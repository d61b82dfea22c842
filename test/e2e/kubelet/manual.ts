/**
 * A release that starts with `initialClusterState=new`, as described under "Manual membership" in the chart's
 * README.md.
 */
import assert from "node:assert/strict";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { valueSets } from "../chart/values.ts";
import { slowRetries } from "./node.ts";
import { documented, type Release, type Step } from "./release.ts";

export async function manualSteps(release: Release, step: Step): Promise<void> {
  const assertSize = async (count: number): Promise<void> => {
    await release.untilReady(count);
    await release.assertVoters(count);
    assert.equal(await release.ctl("get a --print-value-only"), "kept");
  };

  await step("two members switch from `new` to `auto`, and then admit a third", async () => {
    await release.install(valueSets["two members with static bootstrap"]!.values);
    await release.untilReady(2);
    await release.ctl("put a kept");

    await release.upgrade("initialClusterState=auto");
    await assertSize(2);
    await release.upgrade("replicas=3");
    await assertSize(3);
  });

  await step("three members shrink to one", async () => {
    const thirdId = await release.memberIdOf("etclite-2");
    await release.upgrade("replicas=2");
    await release.untilReady(2);
    await release.ctl(`member remove ${thirdId}`);

    const [switchToNew, wait, remove, ...remaining] = documented("last");
    await release.run(`${switchToNew}\n${wait}`);
    // As documented, this command can need a retry.
    const secondId = await release.memberIdOf("etclite-1");
    await eventually(
      "the second member is removed",
      () => release.run(remove!.replace(" ID ", ` ${secondId} `)),
      slowRetries,
    );

    // It must not join again when the kubelet restarts it.
    await eventually(
      "the removed member is restarted",
      async () => assert.ok((await release.pods())[1]!.restarts > 0),
      slowRetries,
    );
    await release.run(remaining.join("\n"));
    await assertSize(1);
  });
}

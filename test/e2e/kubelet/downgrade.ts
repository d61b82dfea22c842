/** A release goes back to 0.5.0, which does not start on the snapshot of a stopped member. */
import assert from "node:assert/strict";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { slowRetries } from "./node.ts";
import { documented, type Release, type Step } from "./release.ts";

export async function downgradeSteps(release: Release, step: Step): Promise<void> {
  await step("with only the old image, one Pod fails, and the others serve", async () => {
    await release.install({});
    await release.untilReady(3);
    await release.ctl("put key kept");

    await release.upgrade("image.tag=released");
    const hasFailed = async () => /invalid database/.test(await release.run("kubectl logs etclite-2"));
    await eventually("0.5.0 rejects the snapshot", hasFailed, slowRetries);
    assert.equal(await release.ctl("get key --print-value-only", "etclite-0"), "kept");
  });

  await step("the documented command downgrades all members", async () => {
    const members = await release.ctl("member list", "etclite-0");
    await release.run(documented("downgrade").join("\n").replace("image.tag=0.5.0", "image.tag=released"));
    await release.run("kubectl delete pod/etclite-2");

    for (const { name } of await release.untilReady(3))
      assert.equal(await release.ctl("get key --print-value-only", name), "kept");
    assert.equal(await release.ctl("member list"), members);
  });
}

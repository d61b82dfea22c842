/** A short check of two members, without bounds on timing. */
import assert from "node:assert/strict";
import { retried, Watch } from "./client.ts";
import { partOf } from "./shared-log-cluster.ts";

export const smoke = partOf([
  {
    name: "two members serve keys, watches and leases, and one continues alone",
    size: 2,
    async run(scene) {
      const [leader, follower] = await scene.roles();
      assert.equal((await follower.client.memberList()).length, 2);
      const watch = await Watch.open(follower);
      // On a busy machine, leadership may change at any time, so calls are retried.
      await retried(() => follower.client.put("a", "1"));
      assert.equal(await retried(() => leader.client.get("a")), "1");
      const lease = await retried(() => follower.client.grant(600));
      await retried(() => leader.client.put("held", "2", { lease }));
      assert.equal(await retried(() => follower.client.get("held")), "2");

      await leader.kill();
      assert.equal(await retried(() => follower.client.renew(lease)), 600);
      await retried(async () =>
        follower.client.put("expiring", "3", { lease: await follower.client.grant(2) }),
      );
      await scene.start(leader);
      const events = new Set(await watch.until("-expiring"));
      assert.deepEqual([...events], ["a=1", "held=2", "expiring=3", "-expiring"]);
      assert.deepEqual(await scene.agreedKeys(), { a: "1", held: "2" });
    },
  },
]);

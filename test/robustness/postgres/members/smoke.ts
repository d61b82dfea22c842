/** A short check of two members, without bounds on timing. */
import assert from "node:assert/strict";
import { memberList } from "../../../support/cluster/calls.ts";
import { get, grant, put, renew, retried, Watch } from "./client.ts";
import { partOf } from "./scene.ts";

export const smoke = partOf([
  {
    name: "two members serve keys, watches and leases, and one continues alone",
    size: 2,
    async run(scene) {
      const [leader, follower] = await scene.roles();
      assert.equal((await memberList(follower.url)).length, 2);
      const watch = await Watch.open(follower);
      // On a busy machine, leadership may change at any time, so calls are retried.
      await retried(() => put(follower, "a", "1"));
      assert.equal(await retried(() => get(leader, "a")), "1");
      const lease = await retried(() => grant(follower, 600));
      await retried(() => put(leader, "held", "2", { lease }));
      assert.equal(await retried(() => get(follower, "held")), "2");

      await leader.kill();
      assert.equal(await retried(() => renew(follower, lease)), 600);
      await retried(async () => put(follower, "expiring", "3", { lease: await grant(follower, 2) }));
      await scene.start(leader);
      const events = new Set(await watch.until("-expiring"));
      assert.deepEqual([...events], ["a=1", "held=2", "expiring=3", "-expiring"]);
      assert.deepEqual(await scene.agreedKeys(), { a: "1", held: "2" });
    },
  },
]);

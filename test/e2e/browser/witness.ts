/** Tests the cluster page of two members with a witness, while a member and then the witness fail. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { WitnessServer } from "../../robustness/witness/test-witness.ts";
import { WitnessedCluster } from "../../robustness/witness/witnessed-cluster.ts";
import { type ConsoleSuite, openConsole, screenshots } from "./console-page.ts";

export async function checkWitness(suite: ConsoleSuite): Promise<void> {
  const { binary, dir, report } = suite;
  const check = async () => {
    const hub = await WitnessServer.start("etcd", join(dir, "witness"));
    const pair = await WitnessedCluster.start(binary, join(dir, "pair"), await hub.newWitness());
    const [leader, follower] = await pair.roles();
    const { page, problems, close } = await openConsole(suite, follower.url, { at: "cluster" });
    try {
      await page.locator("h1.good", { hasText: "2 of 2 members healthy" }).waitFor();
      await page.getByText(pair.witness.key).waitFor();
      await screenshots(suite, page, "witness");
      await leader.kill();
      await page
        .locator("article", {
          has: page.getByRole("heading", { name: follower.name }),
          hasText: "leads alone",
        })
        .waitFor();
      await screenshots(suite, page, "witness-solo");
      await pair.cluster.startMember(leader);
      await pair.untilRedundant();
      await page.locator("h1.good").waitFor();
      await hub.close();
      await pair.ctl(follower, "witness", "status");
      await page.getByText("unreachable from n1 and n2").waitFor();
      await page.getByText("could not take over").nth(1).waitFor();
      await screenshots(suite, page, "witness-unreachable");
      assert.deepEqual(problems, []);
    } finally {
      await Promise.all([close(), pair.close(), hub.close()]);
    }
  };
  await report.check("shows the state of a pair's witness", check, 240_000);
}

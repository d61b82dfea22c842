import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type MemberId, noMember } from "../../../lib/ids.ts";
import { settle } from "../../../lib/testing/fake-clock.ts";
import { type RecordedLine, recordingLogger } from "../../../lib/testing/recording-logger.ts";
import { MembershipReconciler, type ReconcilerOptions } from "./membership.ts";

const oldUrl = "https://old:2380";
const newUrl = "https://new:2380";

/** Runs a member that the membership lists at `oldUrl` for 20 ticks. */
async function run(configuredUrl: string, leader: MemberId, locate: () => Promise<boolean>) {
  const lines: RecordedLine[] = [];
  let searches = 0;
  const locatePeers = () => {
    searches++;
    return locate();
  };
  const reconciler = new MembershipReconciler({
    cluster: { localId: 1n, member: () => ({ id: 1n, peerUrls: [oldUrl], isLearner: false }) },
    changes: { update: async () => [] },
    peers: { locatePeers },
    logger: recordingLogger(lines),
    log: { leader },
    auto: { peerUrls: [configuredUrl] },
  } as unknown as ReconcilerOptions);

  for (let tick = 0; tick < 20; tick++) {
    reconciler.tick();
    await settle();
  }
  return { searches, warnings: lines.filter(({ message }) => /reaches no peer/.test(message)).length };
}

describe("the search for moved peers", () => {
  it("runs only while a member that has moved has no leader", async () => {
    const succeed = async () => true;
    assert.deepEqual(await run(newUrl, noMember, succeed), { searches: 4, warnings: 0 });
    assert.equal((await run(oldUrl, noMember, succeed)).searches, 0);
    assert.equal((await run(newUrl, 2n as MemberId, succeed)).searches, 0);
  });

  it("does not start while the previous one waits for a response", async () => {
    assert.equal((await run(newUrl, noMember, () => new Promise(() => {}))).searches, 1);
  });

  it("warns once if no peer responds", async () => {
    assert.deepEqual(await run(newUrl, noMember, async () => false), { searches: 4, warnings: 1 });
  });
});

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { silentLogger } from "../../lib/logger.ts";
import { FakeClock, settle } from "../../lib/testing/fake-clock.ts";
import { TrustState } from "../../state/auth/trust-state.ts";
import { TrustSync, type TrustSyncOptions } from "./trust-sync.ts";

/**
 * Resolves with the number of entries from a member that knows of a retirement, and learns of its peer only
 * when it catches up.
 */
async function proposalsBeside(peerUrl: string): Promise<number> {
  const members: object[] = [];
  let proposals = 0;
  const server = {
    tickTimers: new FakeClock(),
    logger: silentLogger,
    hasLeader: true,
    cluster: { localId: 1n, members: () => members },
    auth: { state: { trust: new TrustState() } },
    log: {
      readIndex(ready: () => void) {
        members.push({ id: 2n, peerUrls: [peerUrl] });
        ready();
      },
    },
    proposeAndWait: async () => void proposals++,
  };

  const secretId = "b".repeat(12);
  const facts = { retired: [{ id: "a".repeat(12), successor: secretId }], certificates: [] };
  const trust = { version: 0, allowsEtcdPeers: true, secretIds: [secretId], facts: () => facts };

  const sync = new TrustSync({ server, trust, canEvict: false } as unknown as TrustSyncOptions);
  await settle();
  sync.stop();
  return proposals;
}

describe("a joining member", () => {
  it("proposes what its host knows", async () => {
    assert.equal(await proposalsBeside("https://peer:2380"), 1);
  });

  it("proposes nothing to a peer that may be etcd", async () => {
    assert.equal(await proposalsBeside("http://peer:2380"), 0);
  });
});

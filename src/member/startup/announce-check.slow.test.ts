import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { freePort } from "../../../test/framework/ports.ts";
import { configFromObject } from "../../config/from-object.ts";
import type { MemberId } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/logger.ts";
import { eventually } from "../../lib/testing/eventually.ts";
import { type RecordedLine, recordingLogger } from "../../lib/testing/recording-logger.ts";
import { respondWhileChecking } from "../../peer/checking.ts";
import { fetchStatus } from "../../peer/requests/join.ts";
import { introduce, requestOptions, TestMember, untilConnected } from "../../peer/testing/test-member.ts";
import { type AutoClient, pollPeers } from "../../replication/raft/auto/protocol.ts";
import { MemberStates, withAllProblems } from "../../server/members/member-states.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import { openPeerListener } from "../ports/peer-listener.ts";
import { finderOf } from "../ports/peer-port.ts";
import { openPeerTls } from "../trust/tls.ts";
import { announceCheck } from "./announce-check.ts";

const slow = { timeout: 60_000 };
const id = 2n as MemberId;

const plainClient: Pick<AutoClient, "status"> = {
  status: (urls, caller) => fetchStatus(urls, caller, requestOptions),
};

async function poll(url: string, client = plainClient) {
  const flags = { name: "a", peerUrls: [], urlsByName: new Map([["b", [url]]]), token: "" };
  const [peer] = await pollPeers(flags, client);
  return peer!;
}

async function freeAddress() {
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  return { port, url, config: configFromObject({ storageBackend: "memory", listenPeerUrls: url }) };
}

/** A check whose progress rises whenever it is read. */
function advancing(): () => number {
  let count = 0;
  return () => count++;
}

describe("a member that checks its database", () => {
  it("is noted by a running peer, which connects once the member has started", slow, async (t) => {
    const { port, url, config } = await freeAddress();
    const announcement = await announceCheck(config, silentLogger, advancing());
    t.after(() => announcement.close());
    const peer = await TestMember.start({ id: 1 });
    t.after(() => peer.stop());

    peer.transport.add({ id, peerUrls: [url] });
    await eventually("the check is noted", () => peer.transport.checkingSeenMs(id) !== undefined);
    const firstMs = peer.transport.checkingSeenMs(id)!;
    await eventually("it is noted again", () => peer.transport.checkingSeenMs(id)! > firstMs);
    await eventually(
      "the prober names it",
      () => peer.logged(/prober.*is checking or repairing its database/) !== undefined,
    );
    assert.equal(peer.transport.activeSinceMs(id), undefined);

    await announcement.close();
    const member = await TestMember.start({ id: 2, port });
    t.after(() => member.stop());
    introduce(member, [peer]);
    await untilConnected([peer, member]);
  });

  it("holds a peer back for only one start, until it has been active again", slow, async (t) => {
    const { port, url, config } = await freeAddress();
    const peer = await TestMember.start({ id: 1 });
    t.after(() => peer.stop());
    peer.transport.add({ id, peerUrls: [url] });

    const isNoted = async (startId: string) => {
      let requests = 0;
      const announcement = await announceCheck(config, silentLogger, () => requests++, startId);
      const untilDialed = async () => {
        const count = requests + 6;
        await eventually("it is dialed repeatedly", () => requests > count);
        return peer.transport.checkingSeenMs(id);
      };

      try {
        const beforeMs = await untilDialed();
        return (await untilDialed()) !== beforeMs;
      } finally {
        await announcement.close();
      }
    };
    assert.equal(await isNoted("first"), true);
    assert.equal(await isNoted("second"), false);

    const member = await TestMember.start({ id: 2, port });
    t.after(() => member.stop());
    introduce(member, [peer]);
    await untilConnected([peer, member]);
    await member.stop();
    assert.equal(await isNoted("third"), true);
  });

  it("is listed as checking, without the advice to restart it", slow, async (t) => {
    const { url, config } = await freeAddress();
    const announcement = await announceCheck(config, silentLogger, advancing());
    t.after(() => announcement.close());
    const peer = await TestMember.start({ id: 1 });
    t.after(() => peer.stop());

    const peerUrls = [url, (await freeAddress()).url];
    const member = { id, name: "b", peerUrls, clientUrls: [], isLearner: false };
    const cluster = { localId: peer.id, members: () => [member] } as unknown as Cluster;
    const states = new MemberStates({ cluster, peers: peer.transport, own: () => ({ problem: "" }) });

    const [problem] = withAllProblems(await states.all())[0]!.problems;
    assert.equal(problem?.text, "is checking or repairing its database");
    assert.doesNotMatch(problem.remedy, /restart/);
  });

  it("has no status for a peer without Raft, and uses its peer TLS", slow, async (t) => {
    const dataDir = await mkdtemp(join(tmpdir(), "etclite-announce-"));
    t.after(() => rm(dataDir, { recursive: true, force: true }));
    const url = `https://127.0.0.1:${await freePort()}`;
    const config = configFromObject({ dataDir, listenPeerUrls: url, peerAutoTls: true });
    const announcement = await announceCheck(config, silentLogger, advancing());
    t.after(() => announcement.close());

    const tls = await openPeerTls(config, silentLogger, join(dataDir, "other"));
    const client = finderOf({ config, logger: silentLogger, tls, localAddress: undefined }, undefined);
    const { status, isChecking, lacksAuto } = await poll(url, client);
    assert.deepEqual([status, isChecking, lacksAuto], [undefined, true, undefined]);
  });

  it("is merely silent once its check hangs", slow, async (t) => {
    const { url, config } = await freeAddress();
    let requests = 0;
    const server = await openPeerListener(config, silentLogger, (exchange) => {
      requests++;
      respondWhileChecking(exchange, false);
    });
    t.after(() => server.close(0));
    const peer = await TestMember.start({ id: 1 });
    t.after(() => peer.stop());

    peer.transport.add({ id, peerUrls: [url] });
    await eventually("it is dialed repeatedly", () => requests > 10);
    assert.equal(peer.transport.checkingSeenMs(id), undefined);

    const { status, isChecking } = await poll(url);
    assert.deepEqual([status, isChecking], [undefined, undefined]);
  });

  it("only warns if its port is taken", slow, async (t) => {
    const { url, config } = await freeAddress();
    const first = await announceCheck(config, silentLogger, advancing());
    t.after(() => first.close());

    const lines: RecordedLine[] = [];
    const second = await announceCheck(config, recordingLogger(lines), advancing());
    await second.close();

    assert.match(lines.at(-1)!.message, /cannot tell the peers/);
    assert.equal((await poll(url)).isChecking, true);
  });
});

import assert from "node:assert/strict";
import { it } from "node:test";
import type { ClusterId, MemberId, RaftIndex, Term } from "../../../lib/ids.ts";
import { FakeClock } from "../../../lib/testing/fake-clock.ts";
import { recordingLogger } from "../../../lib/testing/recording-logger.ts";
import { initialMembers } from "../../initial-members.ts";
import type { Identity } from "../identity.ts";
import { memoryRecord } from "./bootstrap-record.ts";
import {
  type AutoFlags,
  AutoUnsupportedError,
  type Joined,
  statusHeader,
  type Unjoined,
} from "./protocol.ts";
import { type ResolveOptions, resolveIdentity } from "./resolve-identity.ts";

class QuickClock extends FakeClock {
  override after(_delayMs: number, callback: () => void) {
    setImmediate(callback);
    return { cancel() {} };
  }
}

const flagsOf = (...names: string[]): AutoFlags => ({
  name: "b",
  peerUrls: ["http://b:2380"],
  urlsByName: new Map(names.map((name) => [name, [`http://${name}:2380`]])),
  token: "token",
});

const leader = (flags: AutoFlags, changes: Partial<Joined> = {}): Joined => ({
  kind: "joined",
  ...statusHeader({ ...flags, name: "a" }),
  decision: undefined,
  clusterId: 1n as ClusterId,
  memberId: 1n as MemberId,
  leaderId: 1n as MemberId,
  hasLeader: true,
  members: [{ id: 1n as MemberId, name: "a", peerUrls: ["http://a:2380"], clientUrls: [], isLearner: false }],
  last: { term: 1 as Term, index: 1 as RaftIndex },
  caller: { isRemoved: false, isConnected: false, matchIndex: 0 as RaftIndex },
  ...changes,
});

/** Runs for at most five rounds. Every join request is granted, by the cluster `joinedId`. */
function resolve(
  flags: AutoFlags,
  status: ResolveOptions["client"]["status"],
  { joinedId, ...changes }: Partial<ResolveOptions> & { joinedId?: ClusterId } = {},
): Promise<Identity | undefined> {
  let rounds = 0;
  return resolveIdentity({
    flags,
    record: memoryRecord("nonce"),
    hasData: false,
    client: {
      status,
      requestBase: () => assert.fail("no base is requested here"),
      join: async (_, { clusterId }) => ({
        kind: "added",
        id: 5n as MemberId,
        clusterId: joinedId ?? clusterId,
        members: [],
      }),
    },
    listener: { publish() {}, callers: () => [] },
    clock: new QuickClock(),
    logger: recordingLogger(),
    isStopped: () => rounds++ >= 5,
    joinExisting: () => Promise.reject(new Error("member count is unequal")),
    ...changes,
  });
}

it("a member that has lost its data does not reuse its ID among members without auto", async () => {
  const existing = (id: bigint, clientUrls: string[]): Identity => {
    const local = { id: id as MemberId, peerUrls: ["http://b:2380"], isLearner: false, name: "", clientUrls };
    return { localId: local.id, clusterId: 1n as ClusterId, initialMembers: [], remotes: [local] };
  };
  const logger = recordingLogger();
  const found = [existing(10n, ["http://b:2379"]), existing(11n, [])];
  const identity = await resolve(flagsOf("a", "b"), () => Promise.reject(new AutoUnsupportedError()), {
    logger,
    joinExisting: async () => found.shift()!,
  });
  assert.equal(identity?.localId, 11n);
  assert.match(
    String(logger.lines[0]?.fields.why),
    /^member a has lost its data.* etclite ctl member remove a, then .* add b --peer-urls=http:\/\/b:2380$/,
  );
});

it("a cluster without auto is joined only if its names and token match", async () => {
  const flags = flagsOf("a", "b");
  const join = ([a, b]: string[], token: string) => {
    const remotes = initialMembers(flags.urlsByName, token).map((member) => ({
      ...member,
      name: member.name === "a" ? a! : b!,
    }));
    const localId = remotes.find(({ name }) => name === b)!.id;
    return resolve(flags, () => Promise.reject(new AutoUnsupportedError()), {
      joinExisting: async () => ({ localId, clusterId: 1n as ClusterId, initialMembers: [], remotes }),
    });
  };
  assert.ok(await join(["a", "b"], "token"));
  assert.ok(await join(["a", ""], "other"), "added with `member add`");
  assert.equal(await join(["a", "b"], "other"), undefined);
  assert.equal(await join(["x", "b"], "token"), undefined);
  assert.equal(await join(["a", "x"], "token"), undefined);
});

it("an unrelated server that responds with 404 does not keep a member from joining", async () => {
  const flags = flagsOf("a", "b", "web");
  const status = async ([url]: readonly string[]) => {
    if (url === "http://web:2380") throw new AutoUnsupportedError();
    return leader(flags);
  };
  assert.equal((await resolve(flags, status))?.localId, 5n);
});

it("a join response from a different cluster is ignored", async () => {
  const flags = flagsOf("a", "b");
  assert.equal(await resolve(flags, async () => leader(flags), { joinedId: 2n as ClusterId }), undefined);
});

it("a member that reports no token is not joined", async () => {
  const flags = flagsOf("a", "b");
  assert.equal(await resolve(flags, async () => leader(flags, { tokenDigest: "" })), undefined);
});

it("a caller delays the bootstrap unless it has a different token", async () => {
  const flags = flagsOf("b");
  const beside = (token: string) => {
    const clock = new QuickClock();
    let nowMs = 0;
    clock.monotonicMs = () => (nowMs += 1_000);
    const listener = { publish() {}, callers: () => ["http://a:2380"] };
    return resolve(flags, async () => leader({ ...flags, token }), { clock, listener });
  };
  assert.equal(await beside("token"), undefined);
  assert.equal((await beside("other"))?.initialMembers.length, 1);
});

it("an unlisted member neither bootstraps nor restores, even if its peers are empty", async () => {
  const flags = flagsOf("b", "c");
  const empty = async () => {
    const header = statusHeader({ ...flags, name: "c" });
    return {
      kind: "unjoined",
      ...header,
      nonce: "n",
      hasData: false,
      decision: undefined,
      claim: undefined,
    } as const;
  };
  const decides = async (isUnlisted: boolean) => {
    const clock = new QuickClock();
    const startMs = clock.monotonicMs();
    let readings = 0;
    clock.monotonicMs = () => startMs + 2_000 * readings++;

    let hasListedBackup = false;
    const isTargetEmpty = async () => {
      hasListedBackup = true;
      return true;
    };
    const identity = await resolve({ ...flags, isUnlisted }, empty, { clock, isTargetEmpty });
    return [identity !== undefined, hasListedBackup];
  };

  assert.deepEqual(await decides(false), [true, true]);
  assert.deepEqual(await decides(true), [false, false]);
});

it("only a member with a cluster secret joins an unlisted peer that dials it", async () => {
  const flags = flagsOf("b");
  const listener = { publish() {}, callers: () => ["http://a:2380"] };
  const join = (hasClusterSecret: boolean, token = flags.token) =>
    resolve({ ...flags, hasClusterSecret }, async () => leader({ ...flags, token }), { listener });

  assert.equal((await join(true))?.localId, 5n);
  assert.equal(await join(false), undefined);
  assert.equal(await join(true, "other"), undefined);
});

it("a member without a cluster secret ignores a caller, even if that lists it", async () => {
  const flags = flagsOf("b");
  const members = initialMembers(flagsOf("a", "b").urlsByName, flags.token);
  const listener = { publish() {}, callers: () => ["http://a:2380"] };

  assert.equal(await resolve(flags, async () => leader(flags, { members }), { listener }), undefined);
});

const ownLogTo = (index: number) => async () => ({
  clusterId: 1n as ClusterId,
  memberId: 2n as MemberId,
  end: { term: 1 as Term, index: index as RaftIndex },
  lastWriteIndex: index,
});

it("the advice names no shorter log than the WAL of a member without a database", async () => {
  const flags = flagsOf("a", "b");
  const adviceWith = async (index: number) => {
    const logger = recordingLogger();
    const status = async () => leader(flags, { hasLeader: false });
    await resolve(flags, status, { logger, hasData: true, ownLog: ownLogTo(index) });
    return String(logger.lines[0]?.fields.why);
  };

  assert.match(await adviceWith(1), /start a, which has the latest data/);
  assert.match(await adviceWith(9), /The WAL of b reaches entry 9, further than the running members/);
});

it("a member without a database does not join a cluster that was forced without its last writes", async () => {
  const flags = flagsOf("a", "b");
  const lastBump = { index: 5, revision: 5 } as Joined["lastBump"];
  const joinWith = (index: number) =>
    resolve(flags, async () => leader(flags, { lastBump }), { hasData: true, ownLog: ownLogTo(index) });

  assert.ok(await joinWith(5));
  assert.equal(await joinWith(6), undefined);
});

it("each wait that advises a repair of this member logs the command", async () => {
  const flags = { ...flagsOf("a", "b"), repairCommand: "the command" };
  const commandBeside = async (peer: Joined | Unjoined) => {
    const logger = recordingLogger();
    await resolve(flags, async () => peer, { logger, hasData: true, ownLog: ownLogTo(9) });
    return logger.lines[0]?.fields.command;
  };

  const lastBump = { index: 5, revision: 5 } as Joined["lastBump"];
  const header = statusHeader({ ...flags, name: "a" });
  const corrupt = { ...header, nonce: "", hasData: true, decision: undefined, claim: undefined };

  assert.equal(await commandBeside(leader(flags, { hasLeader: false })), "the command");
  assert.equal(await commandBeside(leader(flags, { lastBump })), "the command");
  assert.equal(await commandBeside({ kind: "unjoined", ...corrupt }), "the command");
});

it("a member without a database misses a listed peer only if that is a voter", async () => {
  const flags = flagsOf("a", "b", "c");
  const { members } = leader(flags);
  const missesVoter = async (names: readonly string[]) => {
    const voters = names.map((name) => ({ ...members[0]!, name, peerUrls: [] }));
    const status = async ([url]: readonly string[]) => {
      if (url === "http://c:2380") throw new Error("connection refused");
      return leader(flags, { hasLeader: false, members: voters });
    };

    const verdicts: boolean[] = [];
    await resolve(flags, status, {
      ownLog: ownLogTo(1),
      onPoll: (view) => verdicts.push(view.hasSilentVoter),
    });
    return verdicts[0];
  };
  assert.deepEqual([await missesVoter(["a", "b", "c"]), await missesVoter(["a", "b"])], [true, false]);
});

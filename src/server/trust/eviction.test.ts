import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { MemberId } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/logger.ts";
import { generateSecret, parseSecretFile } from "../../transport/tls/cluster-secret.ts";
import type { EtcdServer } from "../etcd-server.ts";
import { Eviction, evictedAmong, intrudersAmong } from "./eviction.ts";
import type { MemberTrust } from "./member-trust.ts";

/**
 * Each member is NAME:SECRET. The secret is empty if it does not respond, and "never" if it has never
 * started. With "relayed", the first member responds at its URL. With "later", it is in a rotation from the
 * new secret to another.
 */
function reportsOf(members: string) {
  return members.split(" ").map((text, at) => {
    const [name = "", state = ""] = text.split(":");
    const clientUrls = state === "never" ? [] : ["https://host:2379"];
    const member = { id: BigInt(at) as MemberId, name, isLearner: false, peerUrls: [], clientUrls };
    if (state === "" || state === "never") return { member };

    const memberId = state === "relayed" ? 0n : member.id;
    const secret = state === "later" ? { id: "later", previousId: "new" } : { id: "new" };
    return { member, secret, status: { header: { memberId } } };
  });
}

/** Both return positions. */
const intruders = (members: string, listedNames: string) =>
  intrudersAmong(reportsOf(members), "new", listedNames.split(" "))?.map(({ id }) => Number(id));
const evicted = (members: string) =>
  evictedAmong(reportsOf(members), "new", ["c"]).map(({ id }) => Number(id));

describe("the member with an evicted name", () => {
  it("is removed if it lacks the new secret", () => assert.deepEqual(evicted("a:new b: c:"), [2]));

  it("is removed if another member responds at its URL", () =>
    assert.deepEqual(evicted("a:new b:new c:relayed"), [2]));

  it("stays if it has the new secret, or a restore has listed it", () => {
    assert.deepEqual(evicted("a:new b:new c:new"), []);
    assert.deepEqual(evicted("a:new b:new c:never"), []);
  });

  it("stays if it has begun a later rotation", () => {
    assert.deepEqual(evicted("a:new b:later c:later"), []);
    assert.deepEqual(intruders("a:new b:later c:later", "a b"), []);
  });
});

describe("the other members that an eviction removes", () => {
  it("are not a listed host that is switched off, nor an unlisted one with the new secret", () =>
    assert.deepEqual(intruders("a:new b: d:new", "a b"), []));

  it("are not those that a restore has listed", () =>
    assert.deepEqual(intruders("a:new b:new d:never", "a b"), []));

  it("are those without a name, with an unlisted one, or with that of another host", () =>
    assert.deepEqual(intruders("a:new b:new c:new d:new :never x: b:", "a b c d"), [4, 5, 6]));

  it("are not chosen unless a quorum has responded", () =>
    assert.equal(intruders("a:new b: d:", "a"), undefined));
});

/** An eviction of `e`, in a cluster whose members `a`, `b` and `c` have the new secret. */
function evictionAmong(silentNames: readonly string[]) {
  const state = { checking: [] as string[], removed: [] as string[], isComplete: false };
  const all = ["a", "b", "c", ...silentNames].map((name) => ({
    id: BigInt(name.charCodeAt(0)),
    name,
    peerUrls: [],
    clientUrls: ["http://client:2379"],
    isLearner: false,
  }));
  const members = () => all.filter(({ name }) => !state.removed.includes(name));
  const reportOf = (member: (typeof all)[number]) =>
    silentNames.includes(member.name)
      ? { member }
      : { member, secret: { id: "new" }, status: { header: { memberId: member.id } } };

  let nowMs = 0;
  const server = {
    isLeader: true,
    logger: silentLogger,
    clock: { monotonicMs: () => nowMs },
    cluster: { member: (id: bigint) => members().find((member) => member.id === id) },
    memberStates: { all: async () => members().map(reportOf) },
    log: {
      readIndex: (done: () => void) => done(),
      get checkingPeers() {
        return all.filter(({ name }) => state.checking.includes(name));
      },
      reconfiguration: { remove: async (id: bigint) => state.removed.push(String.fromCharCode(Number(id))) },
    },
  } as unknown as EtcdServer;

  const file = { ...parseSecretFile(generateSecret(), ""), evicted: ["e"], kept: ["a", "b", "c"] };
  const trust = { file, secretIds: ["new"], isRetired: () => state.isComplete } as unknown as MemberTrust;
  const eviction = new Eviction(server, trust, async () => {
    state.isComplete = true;
  });

  const advance = async () => {
    await eviction.advance();
    nowMs += 60_000;
    await eviction.advance();
  };
  return { state, advance };
}

for (const [checking, other] of [
  ["d", "e"],
  ["e", "d"],
] as const) {
  const role = checking === "e" ? "an evicted name" : "an unexpected name";

  it(`an eviction judges a member with ${role} only after its check`, async () => {
    const { state, advance } = evictionAmong(["d", "e"]);
    state.checking = [checking];
    await advance();
    assert.deepEqual([state.removed, state.isComplete], [[other], false]);

    state.checking = [];
    await advance();
    assert.deepEqual([state.removed, state.isComplete], [[other, checking], true]);
  });
}

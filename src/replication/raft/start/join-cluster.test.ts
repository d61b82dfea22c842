import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { ClusterId, MemberId } from "../../../lib/ids.ts";
import { silentLogger } from "../../../lib/testing/silent-logger.ts";
import type { Member } from "../../../state/membership/member.ts";
import { type ClusterFinder, type JoinOptions, joinCluster, wasBootstrapped } from "./join-cluster.ts";

const member = (id: bigint, name: string, isLearner = false): Member => ({
  id: id as MemberId,
  name,
  peerUrls: [`http://m${id}:2380`],
  isLearner,
  clientUrls: name === "" ? [] : [`http://m${id}:2379`],
});

const existing = [member(1n, "one"), member(2n, "two"), member(3n, "")];
const urlsByName = new Map([
  ["one", ["http://m1:2380"]],
  ["two", ["http://m2:2380"]],
  ["three", ["http://m3:2380"]],
]);

function options(changes: Partial<JoinOptions> = {}, finder: Partial<ClusterFinder> = {}): JoinOptions {
  return {
    finder: {
      cluster: async () => ({ id: 0xabcn as ClusterId, members: existing }),
      versions: async () => ({ server: "3.7.4", cluster: "3.7.0", storage: "" }),
      difference: async (a, b) => (a.join() === b.join() ? undefined : "other URLs"),
      ...finder,
    },
    logger: silentLogger,
    name: "three",
    urlsByName,
    maxLearners: 1,
    timeoutMs: 1000,
    ...changes,
  };
}

describe("a canceled start", () => {
  const reason = new Error("canceled");
  const isReason = (error: unknown) => error === reason;
  const signal = AbortSignal.abort(reason);
  const canceled = () => Promise.reject(reason);

  it("does not conclude that the member has never run", () =>
    assert.rejects(
      wasBootstrapped(options({ signal }, { cluster: canceled }), 1n as MemberId, 1000),
      isReason,
    ));

  it("does not report that the peers are unreachable or incompatible", async () => {
    await assert.rejects(joinCluster(options({ signal }, { cluster: canceled })), isReason);
    await assert.rejects(joinCluster(options({ signal }, { versions: canceled })), isReason);
  });
});

describe("a joining member", () => {
  it("finds itself by its URLs, and queries only its peers", async () => {
    const queried: string[][] = [];
    const joined = await joinCluster(
      options(
        {},
        {
          cluster: async (urls) => {
            queried.push([...urls]);
            return { id: 0xabcn as ClusterId, members: [...existing].reverse() };
          },
        },
      ),
    );
    assert.equal(joined.id, 0xabcn);
    assert.equal(joined.localId, 3n);
    assert.deepEqual(joined.members, existing);
    assert.deepEqual(queried, [["http://m1:2380"]]);
  });

  it("tries the next peer after an outdated member list, and reports the first mismatch if all are outdated", async () => {
    const queried: string[][] = [];
    const cluster = async (urls: readonly string[]) => {
      queried.push([...urls]);
      const lagsBehind = urls[0] === "http://m1:2380";
      return { id: 0xabcn as ClusterId, members: lagsBehind ? existing.slice(0, 2) : existing };
    };
    const joined = await joinCluster(options({}, { cluster }));
    assert.deepEqual([joined.localId, queried], [3n, [["http://m1:2380"], ["http://m2:2380"]]]);
    const old = async () => ({ id: 0xabcn as ClusterId, members: existing.slice(0, 2) });
    await assert.rejects(joinCluster(options({}, { cluster: old })), /member count is unequal$/);
  });

  it("fails with etcd's error messages", async () => {
    const assertRejects = async (given: JoinOptions, message: RegExp) =>
      assert.rejects(joinCluster(given), { name: "Error", message });
    const unreachable = async () => Promise.reject(new Error("connection refused"));
    await assertRejects(
      options({}, { cluster: unreachable }),
      /^cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs$/,
    );
    await assertRejects(
      options({ urlsByName: new Map([...urlsByName].slice(1)) }),
      /^error validating peerURLs \{ClusterID:abc Members:\[&\{ID:1 .*\] RemovedMemberIDs:\[\]\}: member count is unequal$/,
    );
    const moved = new Map([...urlsByName, ["two", ["http://elsewhere:2380"]]] as const);
    await assertRejects(
      options({ urlsByName: moved }),
      /: PeerURLs: no match found for existing member \(2, \[http:/,
    );
    const versions = (cluster: string) => async () => ({ server: "3.7.4", cluster, storage: "" });
    await assertRejects(
      options({}, { versions: async () => ({ server: "3.4.23", cluster: "3.4.0", storage: "" }) }),
      /^incompatible with current running cluster: member 1 runs etcd 3\.4\.23, which exits .* upgrade all members to etcd 3\.5\.0/,
    );
    const incompatible = /^incompatible with current running cluster$/;
    await assertRejects(options({}, { versions: versions("3.8.0") }), incompatible);
    await assertRejects(options({}, { versions: versions("2.3.0") }), incompatible);
    await assertRejects(options({}, { versions: versions("not_decided") }), incompatible);
    await assertRejects(
      options({}, { versions: async () => Promise.reject(new Error("down")) }),
      incompatible,
    );
    const learners = [member(1n, "one"), member(2n, "two", true), member(3n, "", true)];
    const cluster = async () => ({ id: 1n as ClusterId, members: learners });
    await assertRejects(options({}, { cluster }), /too many learner members in cluster$/);
  });

  it("resolves only URLs that differ as text", async () => {
    const compared: string[] = [];
    const difference = async (a: readonly string[], b: readonly string[]) => {
      compared.push(`${a} ${b}`);
      return undefined;
    };
    const aliased = new Map([
      ["two", ["http://alias:2380"]],
      ...[...urlsByName].filter(([name]) => name !== "two"),
    ]);
    const joined = await joinCluster(options({ urlsByName: aliased }, { difference }));
    assert.equal(joined.localId, 3n);
    assert.deepEqual(compared, ["http://m2:2380 http://alias:2380"]);
  });

  it("ignores the versions of members that do not respond", async () => {
    const versions = async ({ id }: Member) =>
      id === 1n ? Promise.reject(new Error("down")) : { server: "3.6.1", cluster: "3.6.0", storage: "" };
    assert.equal((await joinCluster(options({}, { versions }))).localId, 3n);
  });
});

describe("a member of a new cluster", () => {
  it("was bootstrapped before if its peers report client URLs for it", async () => {
    assert.equal(await wasBootstrapped(options({ name: "one" }), 1n as MemberId, 1000), true);
    assert.equal(await wasBootstrapped(options(), 3n as MemberId, 1000), false);
    assert.equal(await wasBootstrapped(options(), 9n as MemberId, 1000), false);
    const unreachable = async () => Promise.reject(new Error("nobody"));
    assert.equal(await wasBootstrapped(options({}, { cluster: unreachable }), 1n as MemberId, 1000), false);
    const singleMember = options({ name: "one", urlsByName: new Map([...urlsByName].slice(0, 1)) });
    assert.equal(await wasBootstrapped(singleMember, 1n as MemberId, 1000), false);
  });
});

/** Applying an entry long after it was committed must not repeat effects that have ended since. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { proposed } from "../../../src/api/grpc/handler.ts";
import type { Clock } from "../../../src/lib/clock.ts";
import type { MemberId } from "../../../src/lib/ids.ts";
import { silentLogger } from "../../../src/lib/testing/silent-logger.ts";
import { systemClock } from "../../../src/runtime/system-clock.ts";
import type { AuthenticationOptions } from "../../../src/server/auth/authentication.ts";
import { SimpleTokens } from "../../../src/server/auth/simple-tokens.ts";
import { fakeAuthentication } from "../../../src/server/auth/testing/fake-tokens.ts";
import type { EtcdServer } from "../../../src/server/etcd-server.ts";
import { authenticate } from "../../../src/state/requests/auth/authenticate.ts";
import { authDisable } from "../../../src/state/requests/auth/disable.ts";
import { authEnable } from "../../../src/state/requests/auth/enable.ts";
import { certificateAdd, mergeProposal } from "../../../src/state/requests/auth/trust.ts";
import { authUserAdd } from "../../../src/state/requests/auth/user-add.ts";
import { authUserGrantRole } from "../../../src/state/requests/auth/user-grant-role.ts";
import { proposalOf } from "../../../src/state/requests/message-kind.ts";
import { recordingWal, startTestServer, testSettings } from "../../framework/test-server.ts";
import { type Conditions, raftLog, sharedLog } from "./clusters.ts";

const ttlMs = 8_000;

function authentication(clock: Clock, more: Partial<AuthenticationOptions> = {}): AuthenticationOptions {
  const options = { clock, logger: silentLogger, randomU32: () => 0, ttlSeconds: ttlMs / 1000 };
  return fakeAuthentication(undefined, {
    createTokenProvider: (host) => new SimpleTokens({ ...options, host }),
    ...more,
  });
}

async function enableAuth(server: EtcdServer): Promise<void> {
  await server.proposeAndWait(proposalOf(authUserAdd, { name: "root", hashedPassword: btoa("hash") }));
  await server.proposeAndWait(proposalOf(authUserGrantRole, { user: "root", role: "root" }));
  await server.proposeAndWait(proposalOf(authEnable, {}));
}

async function newToken(server: EtcdServer): Promise<string> {
  const proposal = proposalOf(authenticate, { name: "root", simpleToken: "secret" });
  return server.auth.tokens.issue(await proposed(server, proposal));
}

const accepts = async ({ auth }: EtcdServer, token: string) =>
  (await auth.tokens.identify(token, auth.state.revision)) !== undefined;

describe("a member that restarts", () => {
  it("accepts no token from its log, but a new one", async () => {
    const { openWal } = recordingWal();
    const start = (hasWal: boolean) =>
      startTestServer({ openWal, hasWal, clock: systemClock, authentication: authentication(systemClock) });
    const { server: before } = await start(false);
    await enableAuth(before);
    const token = await newToken(before);
    await before.stop();
    const { server } = await start(true);
    try {
      assert.deepEqual(
        [await accepts(server, token), await accepts(server, await newToken(server))],
        [false, true],
      );
    } finally {
      await server.stop();
    }
  });

  it("serves no client with enable-authorization while its log leaves authentication disabled", async () => {
    const { openWal } = recordingWal();
    const { server: before } = await startTestServer({ openWal, clock: systemClock });
    await enableAuth(before);
    await before.proposeAndWait({ ...proposalOf(authDisable, {}), caller: before.auth.asRoot });
    await before.stop();
    const enabling = fakeAuthentication(undefined, { startsEnabled: true });
    const { server } = await startTestServer({ openWal, hasWal: true, authentication: enabling });
    assert.deepEqual(
      [server.auth.enabled, server.servesAll, server.auth.isPendingEnable],
      [false, false, true],
    );
  });

  it("raises NOSPACE for a new write, but not for a replayed one", async () => {
    const { openWal } = recordingWal();
    const before = await startTestServer({ openWal });
    await before.put("k", "x".repeat(5_000));
    const settings = { ...testSettings, quotaBackendBytes: 2_000 };
    const test = await startTestServer({ openWal, hasWal: true, settings });
    await test.pass(500);
    assert.equal(test.server.status.alarms().length, 0);
    await assert.rejects(test.put("k", "x".repeat(5_000)), /database space exceeded/);
    assert.equal(test.server.status.alarms().length, 1);
  });
});

const onSharedLog = (conditions: Conditions) => sharedLog(undefined, undefined, conditions);

for (const [name, start] of Object.entries({ Raft: raftLog, "a shared log": onSharedLog })) {
  it(`on ${name}, a member that catches up has the trust state that a follower has proposed`, async () => {
    const isolated = new Set<MemberId>();
    const { members, until } = await start({ isolated });
    const [leader, follower, { server }] = members;
    const [retired, current] = ["a".repeat(12), "b".repeat(12)];
    isolated.add(server.cluster.localId);

    for (const secretId of [retired, current]) {
      const certificate = { serial: secretId, user: "app", secretId };
      await until(follower.server.proposeAndWait(proposalOf(certificateAdd, certificate)));
    }
    await until(
      follower.server.proposeAndWait(
        mergeProposal({ retired: [{ id: retired, successor: current }], certificates: [] }, current),
      ),
    );
    isolated.clear();
    await leader.pass(1_500);

    const { trust } = server.auth.state;
    assert.deepEqual(
      [trust.isRetired(retired), trust.certificates().map(({ serial }) => serial)],
      [true, [current]],
    );
  });

  it(`on ${name}, a member that catches up revives no expired token and accepts new ones`, async () => {
    const isolated = new Set<MemberId>();
    const { members, until } = await start({ authentication, isolated });
    const [leader, , { server }] = members;
    await until(enableAuth(leader.server));
    isolated.add(server.cluster.localId);
    await leader.pass(200);
    const expired = await until(newToken(leader.server));
    await leader.pass(ttlMs + 500);
    isolated.clear();
    await leader.pass(1_500);
    assert.equal(server.machine.appliedIndex, leader.server.machine.appliedIndex);
    assert.equal(await accepts(server, expired), false);
    // An idle cluster is not lagging.
    await leader.pass(ttlMs);
    const fresh = await until(newToken(leader.server));
    await leader.pass(ttlMs - 300);
    for (const member of members) assert.equal(await accepts(member.server, fresh), true);
  });
}

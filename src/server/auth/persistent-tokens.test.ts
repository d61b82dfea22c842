import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { PermissionType } from "../../codec/auth-row.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { recordingLogger } from "../../lib/testing/recording-logger.ts";
import { AuthState, authBuckets } from "../../state/auth/auth-state.ts";
import { addRole, grantPermission } from "../../state/auth/roles.ts";
import { addUser, changePassword, deleteUser, grantRole, revokeRole } from "../../state/auth/users.ts";
import type { BinaryKey, MetaChange } from "../../storage/backend/backend.ts";
import { openTokens } from "./open-tokens.ts";
import { MemoryFiles } from "./testing/memory-files.ts";
import type { TokenProvider } from "./token-provider.ts";

const key = "a secret of all members";
const signed = "jwt,sign-method=HS256,priv-key=key";

interface MemberOptions {
  readonly authToken?: string;
  readonly authTokenPersistent?: boolean;
  readonly files?: MemoryFiles;
  readonly clock?: FakeClock;
  readonly users?: AuthState;
  /** Applies the entries that are committed but not yet applied on this member. */
  readonly apply?: () => void;
}

async function member(options: MemberOptions = {}) {
  const { authToken = signed, authTokenPersistent = true, users = new AuthState() } = options;
  const { apply = assert.fail } = options;
  const { files = new MemoryFiles({ key }), clock = new FakeClock() } = options;
  const createProvider = await openTokens({
    authToken,
    authTokenPersistent,
    files,
    clock,
    environment: {},
    logger: recordingLogger(),
    randomU32: () => 1,
    ttlSeconds: 60,
  });
  const tokens = createProvider(
    {
      appliedIndex: () => 100,
      lagMs: () => 0,
      linearizable(ready: () => void) {
        apply();
        ready();
      },
    },
    users,
  );
  return { tokens, clock, users };
}

const user = (name: string, hash: string) => ({ name, hashedPassword: btoa(hash), noPassword: false });

/** Creates a member on which alice has authenticated. */
async function loggedIn(options: MemberOptions = {}) {
  const own = await member(options);
  addUser(own.users, user("alice", "salt1 hash"));
  return { ...own, token: await login(own.tokens, own.users) };
}

async function login(tokens: TokenProvider, { revision: authRevision }: AuthState): Promise<string> {
  return tokens.issue({ username: "alice", authRevision, prefix: tokens.newPrefix(), index: 7 });
}

const alice = ({ revision: authRevision }: AuthState) => ({ username: "alice", authRevision });

describe("--auth-token-persistent", () => {
  it("keeps a token valid, at the current revision, across changes to roles and other users", async () => {
    const { tokens, users, token } = await loggedIn();
    const before = users.revision;
    addUser(users, user("bob", "salt2 hash"));
    addRole(users, "r");
    const all = { type: PermissionType.read, key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
    grantPermission(users, "r", all);
    grantRole(users, "alice", "r");
    revokeRole(users, "alice", "r");
    deleteUser(users, "bob");
    assert.equal(users.revision, before + 6);
    assert.deepEqual(await tokens.identify(token, users.revision), alice(users));
    addRole(users, "s");
    assert.deepEqual(tokens.identify(token, users.revision), alice(users), "cached from now on");
  });

  it("invalidates a token when the password is set, even to the same value", async () => {
    const { tokens, users, token } = await loggedIn();
    assert.ok(await tokens.identify(token, users.revision));
    changePassword(users, "alice", btoa("salt3 hash"));
    assert.equal(tokens.identify(token, users.revision), undefined);
    const next = await login(tokens, users);
    assert.deepEqual(await tokens.identify(next, users.revision), alice(users));
  });

  it("invalidates a token when its user is deleted, even if the name is reused", async () => {
    const { tokens, users, token } = await loggedIn();
    deleteUser(users, "alice");
    assert.equal(await tokens.identify(token, users.revision), undefined);
    addUser(users, { ...user("alice", ""), noPassword: true });
    assert.equal(await tokens.identify(token, users.revision), undefined);
    deleteUser(users, "alice");
    addUser(users, user("alice", "salt4 hash"));
    assert.equal(await tokens.identify(token, users.revision), undefined);
  });

  it("needs only the store and the key, so tokens work on other members and after a restart", async () => {
    const rows: MetaChange[] = [];
    const first = await member();
    rows.push(...addUser(first.users, user("alice", "salt1 hash")));
    const token = await login(first.tokens, first.users);
    const bucket = (name: string) =>
      new Map<BinaryKey, Uint8Array>(
        rows.filter((row) => row.bucket === name).map((row) => [row.key, row.value!]),
      );
    const users = new AuthState();
    users.load(bucket(authBuckets.auth), bucket(authBuckets.users), bucket(authBuckets.roles));
    const { tokens } = await member({ users });
    assert.deepEqual(await tokens.identify(token, users.revision), alice(users));
    const stranger = await member({ users, files: new MemoryFiles({ key: "another secret" }) });
    assert.equal(await stranger.tokens.identify(token, users.revision), undefined);
  });

  it("accepts a token on a member that has not yet applied the user's creation", async () => {
    const first = await loggedIn();
    const users = new AuthState();
    const { tokens } = await member({ users, apply: () => addUser(users, user("alice", "salt1 hash")) });
    assert.deepEqual(await tokens.identify(first.token, users.revision), alice(first.users));
    // A store restored from an older backup never gets the user.
    const older = await member({ apply: () => {} });
    assert.equal(await older.tokens.identify(first.token, 1), undefined);
  });

  it("expires tokens after --auth-token-ttl or `ttl`, except for streams that started earlier", async () => {
    for (const [authToken, ttlMs] of [
      [signed, 60_000],
      [`${signed},ttl=10s`, 10_000],
    ] as const) {
      const { tokens, users, token, clock } = await loggedIn({ authToken });
      const startedMs = clock.wallMs() + ttlMs - 1000;
      await clock.advance(ttlMs - 1000);
      assert.ok(await tokens.identify(token, users.revision));
      await clock.advance(1000);
      assert.equal(await tokens.identify(token, users.revision), undefined);
      assert.deepEqual(await tokens.identify(token, users.revision, { startedMs }), alice(users));
      assert.equal(await tokens.identify(token, users.revision, { startedMs: startedMs + 1000 }), undefined);
      changePassword(users, "alice", btoa("salt3 hash"));
      assert.equal(await tokens.identify(token, users.revision, { startedMs }), undefined);
    }
  });

  it("interoperates with members without the flag, at the token's original auth revision", async () => {
    const { tokens, users, token } = await loggedIn();
    const plain = await member({ users, authTokenPersistent: false });
    const old = await login(plain.tokens, users);
    const then = alice(users);
    addRole(users, "r");
    assert.deepEqual(await tokens.identify(old, users.revision), then);
    const known = await plain.tokens.identify(token, users.revision);
    assert.deepEqual([known?.username, known?.authRevision], ["alice", then.authRevision]);
  });

  it("is rejected unless tokens are signed", async () => {
    for (const authToken of ["simple", "", "some-secret-token"]) {
      await assert.rejects(member({ authToken }), {
        name: "TokenOptionsError",
        message: /^--auth-token-persistent needs .* --auth-token=jwt,sign-method=HS256,priv-key=FILE/,
      });
    }
  });
});

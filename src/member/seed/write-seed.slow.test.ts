import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { scratchDir } from "../../../test/framework/scratch.ts";
import { recordingWal, startTestServer, type TestServer } from "../../../test/framework/test-server.ts";
import { configFromObject } from "../../config/from-object.ts";
import { silentLogger } from "../../lib/logger.ts";
import { Prng } from "../../lib/testing/prng.ts";
import { recordingLogger } from "../../lib/testing/recording-logger.ts";
import { shareOf } from "../../lib/testing/share.ts";
import { enableAuthAtStartup } from "../../server/auth/enable-at-startup.ts";
import { fakeAuthentication } from "../../server/auth/testing/fake-tokens.ts";
import { authUserAdd } from "../../state/requests/auth/user-add.ts";
import { txn } from "../../state/requests/kv/txn.ts";
import { proposalOf } from "../../state/requests/message-kind.ts";
import { readSeed, type Seed } from "./read-seed.ts";
import { writeSeed } from "./write-seed.ts";

const file = join(scratchDir("write-seed"), "seed.json");

function seedOf(content: unknown): Promise<Seed> {
  writeFileSync(file, JSON.stringify(content));
  return readSeed(configFromObject({ seedFile: [file] }), {});
}

const start = (options = {}) => startTestServer({ authentication: fakeAuthentication(), ...options });

async function drive(test: TestServer, work: Promise<unknown>): Promise<void> {
  let isDone = false;
  const done = work.finally(() => (isDone = true));
  done.catch(() => {});
  for (let steps = 0; !isDone; steps++) {
    assert.ok(steps < 1000, "the work does not complete");
    await test.pass(50);
  }
  await done;
}

const write = (test: TestServer, seed: Seed, server = test.server) =>
  drive(test, writeSeed(server, seed, silentLogger, new AbortController().signal));

const hashOf = ({ server }: TestServer, user: string) =>
  String.fromCharCode(...server.auth.state.user(user)!.password);

function randomContent(prng: Prng) {
  const named = <T>(prefix: string, count: number, make: () => T) =>
    Object.fromEntries(Array.from({ length: count }, (_, at) => [`${prefix}${at}`, make()]));

  const roles = named("role", prng.below(3), () => [`read:/${prng.below(9)}`, "write:/w"]);
  const userOf = () => ({
    password: `p${prng.below(99)}`,
    roles: Object.keys(roles).filter(() => prng.chance(0.7)),
  });
  const keys = named("/key", 1 + prng.below(prng.pick([3, 300])), () => String(prng.below(99)));
  return { keys, roles, users: named("user", prng.below(3), userOf) };
}

describe("writeSeed", () => {
  for (const number of shareOf([1, 2, 3, 4, 5, 6])) {
    it(`leaves all keys or none after a crash at any step, and then completes (seed ${number})`, async () => {
      const prng = new Prng(number);
      const content = randomContent(prng);
      const enablesAuth = prng.chance(0.5);
      const seed = await seedOf(content);
      const keyCountIn = ({ get }: TestServer) =>
        Object.entries(content.keys).filter(([key, value]) => get(key) === value).length;

      const complete = async (test: TestServer) => {
        const enable = () =>
          enableAuthAtStartup(
            test.server,
            () => "top",
            () => {},
          );
        if (enablesAuth) await drive(test, enable());
        await write(test, seed);
      };
      const assertIsComplete = (test: TestServer) => {
        const { store, auth } = test.server;
        assert.equal(keyCountIn(test), seed.keyCount);
        assert.equal(store.revision, 2);
        for (const role of seed.roles.keys()) assert.equal(auth.state.role(role)?.permissions.length, 2);
        for (const [name, { password, roles }] of seed.users) {
          assert.deepEqual(auth.state.user(name)?.roles, roles);
          assert.equal(hashOf(test, name), `hash of ${password}`);
        }
      };

      const whole = recordingWal();
      const first = await start({ openWal: whole.openWal });
      await complete(first);
      await first.server.stop();

      // A crash keeps some prefix of the log, of which any part may be known to be committed.
      const outcomes = new Set<number>();
      for (let length = 1; length <= whole.entries.length; length++) {
        const { openWal, entries, last } = recordingWal();
        entries.push(...whole.entries.slice(0, length));
        last.metadata = whole.last.metadata;
        last.hardState = { ...whole.last.hardState!, commit: 1 + prng.below(length) };

        const test = await start({ openWal, hasWal: true });
        const keyCount = keyCountIn(test);
        outcomes.add(keyCount);
        if (keyCount > 0) assertIsComplete(test);

        await complete(test);
        assertIsComplete(test);
        await test.server.stop();
      }
      assert.deepEqual([...outcomes], [0, seed.keyCount]);
    });
  }

  it("keeps the password of an existing user, and grants its roles", async () => {
    const test = await start();
    const user = { name: "app", hashedPassword: btoa("mine") };
    await drive(test, test.server.proposeAndWait(proposalOf(authUserAdd, user)));

    await write(
      test,
      await seedOf({ keys: { a: "1" }, users: { app: { password: "new", roles: ["root"] } } }),
    );
    assert.equal(hashOf(test, "app"), "mine");
    assert.deepEqual(test.server.auth.state.user("app")!.roles, ["root"]);
  });

  it("names the users that only the store has", async () => {
    const test = await start();
    const user = { name: "former", hashedPassword: btoa("p") };
    await drive(test, test.server.proposeAndWait(proposalOf(authUserAdd, user)));

    const logger = recordingLogger();
    const seed = await seedOf({ keys: { a: "1" }, users: { app: { password: "p" } } });
    await drive(test, writeSeed(test.server, seed, logger, new AbortController().signal));
    const warning = logger.lines.find(({ message }) => message.includes("users that the seed lacks"));
    assert.deepEqual(warning?.fields, { users: ["former"] });
  });

  it("writes nothing more once another write has raised the revision", async () => {
    const test = await start();
    const { hasher } = test.server.auth;
    const { hash } = hasher;
    hasher.hash = (password) => test.put("other", "1").then(() => hash(password));

    await write(test, await seedOf({ keys: { a: "1" }, users: { app: { password: "p" } } }));
    assert.equal(test.server.auth.state.user("app"), undefined);
    assert.equal(test.get("a"), undefined);
  });

  it("has no effect if its transaction follows another write in the log", async () => {
    const test = await start();
    const seed = await seedOf({ keys: { a: "1" } });
    await test.put("other", "1");

    await test.propose(txn, seed.txn, txn.decode(seed.txn));
    assert.equal(test.get("a"), undefined);
  });
});

/**
 * Tests the current code on data written by released versions. test/fixtures has one directory per version.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { gunzipSync } from "node:zlib";
import { extract } from "tar";
import { runUtl } from "../../src/cmd/etcdutl/main.ts";
import { KV } from "../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { configFromObject, type SettingsInput } from "../../src/config/from-object.ts";
import { startUnsupervised } from "../../src/embed/testing/start-unsupervised.ts";
import { silentLogger } from "../../src/lib/logger.ts";
import { TestServer } from "../../src/transport/testing/test-server.ts";
import { repository } from "../framework/paths.ts";
import { type Login, TestClient } from "../framework/test-client.ts";
import { agreedState, storedState } from "./state.ts";

const anyPort = "http://127.0.0.1:0";
const scratch = mkdtempSync(join(tmpdir(), "etclite-data-folders-"));
after(() => rmSync(scratch, { recursive: true, force: true }));

interface Recorded {
  readonly logins?: readonly Login[];
  readonly members: { readonly members: readonly { name: string; clientURLs: readonly string[] }[] };
  readonly [name: string]: unknown;
}

/** Starts a server on a data directory and calls `use` with a client. */
async function withServer(
  settings: SettingsInput & { readonly dataDir: string },
  options: { readonly peers: boolean; readonly waits: boolean },
  use: (client: TestClient) => Promise<void>,
): Promise<void> {
  const config = configFromObject({ listenClientUrls: anyPort, advertiseClientUrls: anyPort, ...settings });
  const failed: Error[] = [];
  const running = await startUnsupervised({ config, logger: silentLogger, peers: options.peers });
  void running.failed.then((error) => failed.push(error));
  if (options.waits) await running.started;
  else running.started.catch(() => {}); // it waits for a leader that is never elected
  // Without a quorum, the member's own port serves no clients.
  await running.server.caughtUp;
  const server = await TestServer.start({ routes: running.routes });
  const client = new TestClient(`http://127.0.0.1:${server.port}`);
  try {
    await use(client);
    assert.deepEqual(failed, []);
  } finally {
    await server.stop();
    await running.stop();
  }
}

/** Runs etcdutl and asserts that it succeeds. */
async function utl(...args: string[]): Promise<void> {
  let output = "";
  const write = (text: string): void => {
    output += text;
  };
  assert.equal(await runUtl(args, { out: write, err: write }), 0, output);
}

/** Selects the `names` properties of the recorded state. */
const pick = (recorded: Recorded, names: readonly string[]): Record<string, unknown> =>
  Object.fromEntries(names.map((name) => [name, recorded[name]]));

const agreed = ["leases", "authentication", "users", "roles", "alarms"];
const stored = ["revision", "keys", "oldestKeys", "compacted", "hash", "oldestHash", "members"];

for (const version of readdirSync(join(repository, "test", "fixtures"))) {
  const fixture = (name: string): string => join(repository, "test", "fixtures", version, name);
  const recorded = (name: string): Recorded =>
    JSON.parse(readFileSync(fixture(`${name}.json`), "utf8")) as Recorded;

  describe(`data written by ${version}`, () => {
    it("is read completely: keys, history, leases, users and passwords", async () => {
      await extract({ file: fixture("alone.tar.gz"), cwd: scratch });
      const expected = recorded("alone");
      const dataDir = join(scratch, "n1", "data");
      await utl("check", "--data-dir", dataDir);
      const { name, clientURLs } = expected.members.members[0]!;
      const settings = { name, dataDir, advertiseClientUrls: clientURLs };
      await withServer(settings, { peers: false, waits: true }, async (client) => {
        for (const login of expected.logins!.toReversed()) await client.login(login);
        assert.deepEqual(await storedState(client), pick(expected, stored));
        assert.deepEqual(await agreedState(client), pick(expected, agreed));
        const wrong = client.login({ ...expected.logins![0]!, password: "wrong" });
        await assert.rejects(wrong, /invalid user ID or password/);
      });
    });

    it("is read by each of three members, and one can continue with --force-new-cluster", async () => {
      const dir = mkdtempSync(join(scratch, "three-"));
      await extract({ file: fixture("three.tar.gz"), cwd: dir });
      const expected = recorded("three");
      const dirs = expected.members.members.map(({ name }) => ({
        name,
        dataDir: join(dir, name, "data"),
      }));
      assert.equal(dirs.length, 3);
      for (const member of dirs) {
        await withServer(
          { ...member, listenPeerUrls: anyPort },
          { peers: true, waits: false },
          async (client) => {
            assert.deepEqual(await storedState(client), pick(expected, stored));
          },
        );
      }
      const alone = { ...dirs[0]!, listenPeerUrls: anyPort, forceNewCluster: true };
      await withServer(alone, { peers: true, waits: true }, async (client) => {
        assert.deepEqual(await agreedState(client), pick(expected, agreed));
        const { header } = await client.call(KV.method.put, { key: Uint8Array.of(1) });
        assert.equal(Number(header!.revision), Number(expected["revision"]) + 1_000_000_001);
      });
    });

    it("is restored from a snapshot", async () => {
      const file = join(scratch, "backup.db");
      writeFileSync(file, gunzipSync(readFileSync(fixture("backup.db.gz"))));
      const dataDir = join(scratch, "restored");
      await utl("snapshot", "restore", file, "--data-dir", dataDir);
      const expected = recorded("alone");
      await withServer({ dataDir }, { peers: false, waits: true }, async (client) => {
        await client.login(expected.logins![0]!);
        // The snapshot predates the last recorded writes, so compare only the older state.
        const early = ["oldestKeys", "compacted", "oldestHash"];
        assert.deepEqual(pick((await storedState(client)) as Recorded, early), pick(expected, early));
        assert.deepEqual(await agreedState(client), pick(expected, agreed));
      });
    });
  });
}

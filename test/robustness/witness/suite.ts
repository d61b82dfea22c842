/**
 * `npm run suite -- witness`: executes the failures of a pair, including those of docs/operations/witness.md,
 * and measures the witness's traffic.
 */

import assert from "node:assert/strict";
import { mkdtempSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { after, afterEach, describe, it } from "node:test";
import { providers } from "../../../src/backup/testing/providers.ts";
import { SmallS3 } from "../../../src/backup/testing/small-s3.ts";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { exec } from "../../framework/exec.ts";
import { documentedFailures } from "../../framework/failure-table.ts";
import { requiresTools, withTimeout } from "../../framework/report.ts";
import { binary, dir } from "../../framework/suite-environment.ts";
import { stallsUnsupportedReason } from "../crash/disk-stall.ts";
import { type Context, failures, witnessIn } from "./failures.ts";
import { WitnessServer, witnessMetric } from "./test-witness.ts";
import { WitnessedCluster } from "./witnessed-cluster.ts";

/** The longest acceptable pause of writes. */
const pauseMsMax = 3_000;
const checksPerDay = 2 * 24;
const bytesPerDayMax = 1_000_000;

/**
 * Checks that a healthy pair leaves the witness alone, and extrapolates the hourly checks from one
 * `witness status`.
 */
async function traffic({ start }: Context): Promise<void> {
  const pair = await start();
  const [leader] = await pair.roles();
  const { links } = pair.witness;
  const wireBytes = async () => {
    await eventually("the connections are closed", () => links.every((link) => link.openConnections === 0), {
      timeoutMs: 15_000,
    });
    // Each segment and its acknowledgement have 66 bytes of headers. Opening and closing a connection takes 7
    // packets.
    const packets = ({ shape }: (typeof links)[number]) =>
      2 * (shape.chunks + shape.bytes / 1_400) + 7 * shape.connections;
    return Math.round(links.reduce((sum, link) => sum + link.shape.bytes + 66 * packets(link), 0));
  };
  const before = await wireBytes();
  for (let round = 0; round < 40; round++) await pair.untilWritten();
  assert.equal(await wireBytes(), before, "a healthy pair has contacted the witness");
  assert.equal((await pair.ctl(leader, "witness", "status")).status, 0);
  const checkBytes = ((await wireBytes()) - before) / 2;
  console.log(
    `     ${checkBytes} bytes per check, ${Math.round((checkBytes * checksPerDay) / 1_000)} kB per day`,
  );
  assert.ok(checkBytes > 0 && checkBytes * checksPerDay < bytesPerDayMax);
}

async function wrongCredentials({ start, hub }: Context): Promise<void> {
  const [witness, file] = [await hub.newWitness(), hub.path("wrong")];
  writeFileSync(file, "wrong");
  const envFor = async (name: string) => ({
    ...(await witness.options.envFor!(name)),
    AWS_SECRET_ACCESS_KEY: "wrong",
  });
  const pair = await start({
    witness: { ...witness, options: { ...witness.options, envFor } },
    settings: hub.kind === "etcd" ? { "witness-password-file": file } : {},
  });
  const status = () => pair.ctl(pair.cluster.members[0]!, "witness", "status");
  assert.match((await status()).output, /invalid user ID or password|403 SignatureDoesNotMatch/);
  if (hub.kind !== "etcd") return;
  writeFileSync(file, "its");
  await eventually("the corrected password is used", async () => (await status()).status === 0, {
    retryOnError: true,
    timeoutMs: 30_000,
  });
}

/** The leader is the slower to stop, because it waits for a request that never completes. */
async function stopTogether({ start, hub }: Context): Promise<void> {
  const pair = await start();
  const members = await pair.roles();
  await eventually(
    "the term is recorded",
    async () => (await hub.read(pair.witness.key)).includes("pairedTerm"),
    despiteErrors,
  );
  const record = await hub.read(pair.witness.key);
  const socket = connect(members[0].clientPort, "127.0.0.1").on("error", () => {});
  socket.write("POST /v3/kv/put HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 2\r\n\r\n{");
  // With an open connection to the witness, an election takes less than the grace period.
  await pair.ctl(members[0], "witness", "status");
  await Promise.all(members.map((member) => member.stop()));
  assert.equal(await hub.read(pair.witness.key), record);
  await pair.cluster.startAll();
}

async function droppedSetting({ start }: Context): Promise<void> {
  const pair = await start();
  const [, follower] = await pair.roles();
  await follower.stop();
  const blank = { witness: "", "witness-cacert": "", "witness-user": "", "witness-password-file": "" };
  await pair.cluster.startMember(follower, "new", blank);
  await follower.ready();
  assert.equal(await witnessMetric(follower.clientPort, "reachable"), 0);
}

const scenarios = {
  ...failures,
  "A healthy pair sends the witness less than 1 MB a day": traffic,
  "Members that are shut down together do not go solo": stopTogether,
  "A member that has lost its settings raises an alert": droppedSetting,
  "Wrong credentials are reported": wrongCredentials,
};

it("every row of the failure table has a scenario", () => {
  const documented = documentedFailures("docs/operations/witness.md", "Failure results");
  assert.notEqual(documented.length, 0);
  for (const failure of documented) assert.ok(failure in failures, failure);
});

describe("imitated providers:", () => {
  for (const [name, quirksOf] of Object.entries(providers)) {
    it(`${name} holds a witness that elects the follower`, { timeout: 180_000 }, async () => {
      const s3 = new SmallS3();
      s3.quirks = quirksOf(() => performance.now());
      await s3.start();

      let pair: WitnessedCluster | undefined;
      try {
        pair = await WitnessedCluster.start(binary, mkdtempSync(join(dir, "pair-")), witnessIn(s3));
        const [leader, follower] = await pair.roles();
        console.log(`     writes paused for ${await pair.pauseOf(() => leader.kill())} ms`);
        await pair.assertNothingLost([follower]);
      } finally {
        await pair?.close();
        await s3.close();
      }
    });
  }
});

// The suite builds etcd and SeaweedFS, but takes MinIO from the PATH.
const hasMinio = await exec("minio", ["--version"]).then(
  () => true,
  () => false,
);
const kinds = hasMinio ? ["etcd", "s3", "minio"] : ["etcd", "s3"];

for (const kind of kinds) {
  describe(`${kind}:`, () => {
    let hub: WitnessServer;
    let pair: WitnessedCluster | undefined;

    after(() => hub?.close());
    afterEach(async () => {
      await pair?.close();
      pair = undefined;
    });

    const start: Context["start"] = async ({ witness, settings } = {}) => {
      const pairDir = mkdtempSync(join(dir, "pair-"));
      pair = await WitnessedCluster.start(binary, pairDir, witness ?? (await hub.newWitness()), settings);
      return pair;
    };

    async function run(scenario: (context: Context) => Promise<void>): Promise<void> {
      const pauses: number[] = [];
      await scenario({ hub, start, onPause: (ms) => pauses.push(ms) });
      if (pauses.length > 0) console.log(`     writes paused for ${pauses.join(" and ")} ms`);
      await pair!.untilWritten();
      await pair!.assertNothingLost();
      assert.ok(
        pauses.every((ms) => ms <= pauseMsMax),
        "writes paused for too long",
      );
    }

    for (const [name, scenario] of Object.entries(scenarios)) {
      const skip = name.endsWith("disk stalls") && !requiresTools ? stallsUnsupportedReason() : undefined;
      // Bun ignores the timeout of a `before` hook, so the first selected scenario builds and starts the
      // store.
      it(name, { timeout: 3_600_000, skip }, async () => {
        hub ??= await WitnessServer.start(kind, join(dir, kind));
        await withTimeout(run(scenario), 180_000);
      });
    }
  });
}

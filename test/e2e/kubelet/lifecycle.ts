/**
 * A release with TLS, authentication and encrypted backups to S3 goes through the chart's README.md while a
 * client writes.
 */
import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { ConnectionOptions } from "node:tls";
import { generateKeyFile } from "../../../src/backup/keys.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";
import { hostAddress } from "../../framework/containers/host.ts";
import { valueSets } from "../chart/values.ts";
import { type Node, slowRetries } from "./node.ts";
import { documented, type Release, type Step } from "./release.ts";
import { Writer } from "./writer.ts";

const values = { ...valueSets["TLS and a password"]!.values, ...valueSets["backups to S3"]!.values };
const s3Record = { "s3.storage.svc.cluster.local": hostAddress };
const s3Keys = { AWS_ACCESS_KEY_ID: "suite", AWS_SECRET_ACCESS_KEY: "secret-of-the-suite" };

const serverFlags = "--endpoints=https://localhost:2379 --cacert=/etc/etclite/clients/ca.crt";
const certificateFlags = "--cert=/etc/etclite/clients/tls.crt --key=/etc/etclite/clients/tls.key";
/** On a loaded host, a password check can exceed etcdctl's default timeouts. */
const clientFlags = `${serverFlags} ${certificateFlags} --dial-timeout=30s --command-timeout=30s`;

/** Longer than a member needs to stop, and shorter than the chart's pause. */
const proxyStallMs = 3_000;

export async function lifecycleSteps(release: Release, step: Step): Promise<void> {
  let writer!: Writer;

  /** A step in which every new connection must succeed. */
  const stepWithoutOutage: Step = (name, body) =>
    step(name, async () => {
      const { acknowledged, connectionErrors, writeErrors } = await writer.during(body);
      const counts = `${acknowledged} writes, ${writeErrors.length} failed writes, ${connectionErrors.length} failed connections`;
      console.log(`     ${counts} ${[...new Set(writeErrors)].join("; ")}`);
      assert.deepEqual(connectionErrors, []);
      assert.ok(writeErrors.length < acknowledged / 4, counts);
      await writer.assertNothingLost();
    });

  await step("three members start, and the commands in the notes work", async () => {
    const rootTls = await createSecrets(release);
    await release.install(values);
    await release.untilReady(3);
    await eventually("the commands succeed", () => release.runNotes("secret"), slowRetries);

    const { spec } = await release.get("service/etclite");
    writer = new Writer(`https://${spec.clusterIP}:2379`, rootTls);
    writer.start();
    await writer.during(async () => {});
  });
  await step("clients without a certificate or a password are rejected", async () => {
    await assert.rejects(
      release.ctl(`${serverFlags} --user=root:secret get a`),
      /certificate required|connection|handshake/i,
    );
    // As in etcd, a certificate without a common name authenticates as an unknown user.
    await assert.rejects(release.ctl(`${clientFlags} get a`), /permission denied/);
    await assert.rejects(
      release.ctl(`${clientFlags} --user=root:wrong get a`),
      /invalid user ID or password/,
    );
    release.ctlFlags = `${clientFlags} --user=root:secret`;
  });

  await stepWithoutOutage("a deleted Pod returns, although kube-proxy and DNS lag behind", () =>
    deletePod(release),
  );
  await stepWithoutOutage("a Pod that is deleted with its volume rejoins", async () => {
    const oldId = await release.memberIdOf("etclite-1");
    await release.run(documented("replace").join("\n"));
    await release.untilReady(3);
    await release.assertVoters(3);
    assert.notEqual(await release.memberIdOf("etclite-1"), oldId);
  });
  await stepWithoutOutage("the cluster grows from three members to five", () => grow(release));
  await stepWithoutOutage("the cluster shrinks from five members to three", () => shrink(release));
  await stepWithoutOutage("an upgrade replaces all Pods", async () => {
    const oldUids = new Set((await release.pods()).map(({ uid }) => uid));
    await release.upgrade("podAnnotations.upgraded=yes");
    for (const { uid, restarts } of await release.untilReady(3))
      assert.deepEqual([oldUids.has(uid), restarts], [false, 0]);
    await release.assertVoters(3);
  });

  await step("a restore returns to an earlier revision", async () => {
    await writer.during(() => restore(release, writer));
    await writer.assertNothingLost();
  });
  writer?.stop();
  await step("a new installation without volumes restores the latest backup", async () => {
    await putAndBackUp(release, "latest");
    await release.run("helm uninstall etclite; kubectl delete pvc --all");
    await release.install(values);
    await assertAllServe(release, "latest");
  });
}

/** Creates the Secrets that `values` names, and returns the TLS options of the user root. */
async function createSecrets(release: Release): Promise<ConnectionOptions> {
  const service = `etclite.${release.namespace}.svc`;
  const members = `*.etclite-members.${release.namespace}.svc`;
  const [clientCa, peerCa] = [await TestCa.create(), await TestCa.create()];
  const secretOf = async (ca: TestCa, dns: readonly string[]) => {
    const { cert, key } = await ca.issue({ organization: "test", dns });
    return { "tls.crt": cert, "tls.key": key, "ca.crt": ca.cert };
  };

  await release.createSecrets({
    root: { password: "secret" },
    "for-clients": await secretOf(clientCa, [service, members, "localhost"]),
    "for-members": await secretOf(peerCa, [members]),
    "backup-key": { "backup.key": await generateKeyFile() },
    "s3-ca": { "ca.crt": await startS3(release.node) },
    s3: s3Keys,
  });
  const { cert, key } = await clientCa.issue({ commonName: "root" });
  return { cert, key, ca: clientCa.cert, servername: service };
}

/** Serves the bucket `backups` at https://s3.storage.svc:9000, and returns the certificate of its CA. */
async function startS3(node: Node): Promise<string> {
  const ca = await TestCa.create();
  const { cert, key } = await ca.issue({ commonName: "s3", dns: ["s3.storage.svc"] });
  node.writeFile("s3/public.crt", cert);
  const dir = dirname(node.writeFile("s3/private.key", key));
  mkdirSync(join(dir, "data", "backups"), { recursive: true });

  const variables = [
    `MINIO_ROOT_USER=${s3Keys.AWS_ACCESS_KEY_ID}`,
    `MINIO_ROOT_PASSWORD=${s3Keys.AWS_SECRET_ACCESS_KEY}`,
  ];
  const command = ["minio", "server", `--certs-dir=${dir}`, "--address=:9000", join(dir, "data")];
  node.spawn("minio", [...variables, "MINIO_BROWSER=off", "MINIO_UPDATE=off", ...command], "env");
  node.overrideDns(s3Record);
  return ca.cert;
}

async function deletePod(release: Release): Promise<void> {
  const { node, namespace } = release;
  const [old] = await release.pods();
  const oldId = await release.memberIdOf("etclite-0");
  node.overrideDns({
    ...s3Record,
    [`etclite-0.etclite-members.${namespace}.svc.cluster.local`]: old!.address,
  });

  await node.withStalledProxy(async () => {
    await release.run("kubectl delete pod/etclite-0 --wait=false");
    await sleep(proxyStallMs);
  });
  const [replaced] = await release.untilReady(3);
  assert.notEqual(replaced!.address, old!.address);
  assert.equal(await release.memberIdOf("etclite-0"), oldId);

  node.overrideDns(s3Record);
  await eventually("DNS is current", () => release.assertVoters(3), { ...slowRetries, timeoutMs: 20_000 });
}

async function grow(release: Release): Promise<void> {
  const before = await release.pods();
  for (const count of [4, 5]) {
    await release.run(documented("add").join("\n").replace("replicas=4", `replicas=${count}`));
    const pods = await release.untilReady(count);
    assert.deepEqual(pods.slice(0, 3), before, "the other Pods are unchanged");
    await release.assertVoters(count);
  }
}

async function shrink(release: Release): Promise<void> {
  for (const count of [4, 3]) {
    const pod = `etclite-${count}`;
    const script = documented("remove")
      .join("\n")
      .replace("replicas=3", `replicas=${count}`)
      .replaceAll("etclite-3", pod)
      .replace(" ID ", ` ${await release.memberIdOf(pod)} `);
    await release.run(script);
    await release.untilReady(count);
    await release.assertVoters(count);
  }
}

async function restore(release: Release, writer: Writer): Promise<void> {
  const revision = await putAndBackUp(release, "correct");
  await putAndBackUp(release, "mistake");

  const [stopAll, ...remaining] = documented("restore");
  await release.run(stopAll!);
  writer.rollBackTo(revision);
  await release.run(remaining.join("\n").replace("REVISION", String(revision)));
  await assertAllServe(release, "correct");
}

/** Writes the key `a`, waits until the encrypted backup has it, and returns its revision. */
async function putAndBackUp(release: Release, value: string): Promise<number> {
  const { revision } = JSON.parse(await release.ctl(`put a ${value} --write-out=json`)).header;
  await eventually(
    `the backup has revision ${revision}`,
    async () => {
      const listing = await release.run(documented("backups").join("\n"));
      const ends = [...listing.matchAll(/revisions \d+ to (\d+),.*, key /g)].map(([, end]) => Number(end));
      assert.ok(ends.at(-1)! >= revision, listing);
    },
    slowRetries,
  );
  return revision;
}

async function assertAllServe(release: Release, expected: string): Promise<void> {
  for (const { name } of await release.untilReady(3))
    assert.equal(await release.ctl("get a --print-value-only", name), expected);
  await release.assertVoters(3);
}

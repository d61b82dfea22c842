/** Encrypted backups from the chart's Pods to SeaweedFS behind a private CA, and the restore procedure of the chart's README.md. */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { join } from "node:path";
import { createServer } from "node:tls";
import { CreateBucketCommand, S3Client } from "@aws-sdk/client-s3";
import { generateKeyFile } from "../../../src/backup/keys.ts";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";
import { eventually, type Report } from "../../framework/report.ts";
import { commandsOf } from "../../framework/script-run.ts";
import { Seaweed, s3Keys } from "../backup/seaweed.ts";
import { gateway, type Node, type Secrets } from "./node.ts";
import type { Release } from "./release.ts";

export interface BackupSuite {
  readonly node: Node;
  readonly directory: string;
  readonly report: Report;
  readonly install: (secrets: Secrets) => Promise<Release>;
}

const timeoutMs = 180_000;
const s3Host = "s3.storage.svc.cluster.local";

export async function backupChecks({ node, directory, report, install }: BackupSuite): Promise<void> {
  let release!: Release;
  let secrets!: Secrets;
  let seaweed: Seaweed | undefined;
  const ctl = (args: string, pod = 0) => release.command(`kubectl exec etclite-${pod} -- etcdctl ${args}`);
  /** Writes a key, waits until the backup has it, and returns the revision. */
  const putAndBackUp = async (value: string): Promise<number> => {
    const { revision } = JSON.parse(await ctl(`put a ${value} -w json`)).header;
    const [list] = commands("backups");
    const isBackedUp = async () =>
      new RegExp(`to ${revision}\\b.*, key `).test(await release.retryCommand(list!));
    await eventually(`revision ${revision} is in the backup`, isBackedUp, {
      intervalMs: 500,
      timeoutMs: 60_000,
    });
    return revision;
  };
  const serves = async (expected: string): Promise<void> => {
    await release.ready();
    for (const pod of [0, 1, 2]) assert.equal(await ctl("get a --print-value-only", pod), `${expected}\n`);
    assert.match(await ctl("endpoint health --cluster"), /^(http:\S+ is healthy.*\n){3}$/);
  };
  await report.check(
    "members back up to S3, and the documented restore returns to an earlier revision",
    async () => {
      seaweed = await Seaweed.start(join(directory, "s3"));
      secrets = await exposeBucket(seaweed, node);
      release = await install(secrets);
      const revision = await putAndBackUp("correct");
      await putAndBackUp("mistake");
      for (const line of commands("restore"))
        await release.command(line.replace("REVISION", String(revision)));
      await serves("correct");
    },
    timeoutMs,
  );
  await report.check(
    "backups resume after a restore, and a new installation with the same values restores them",
    async () => {
      await putAndBackUp("latest");
      await release.uninstall();
      node.names.set(s3Host, [gateway]);
      release = await install(secrets);
      await serves("latest");
    },
    timeoutMs,
  );
  await release?.uninstall();
  await seaweed?.kill();
}

const commands = (mark: string): string[] =>
  commandsOf("deploy/helm/etclite/README.md", mark).replaceAll("\\\n", "").split("\n").filter(Boolean);

/** Creates the bucket, serves it to the Pods as https://s3.storage.svc:9000, and returns the Secrets they need for it. */
async function exposeBucket({ s3Port }: Seaweed, node: Node): Promise<Secrets> {
  const credentials = { accessKeyId: s3Keys.accessKey, secretAccessKey: s3Keys.secretKey };
  const client = new S3Client({ endpoint: `http://127.0.0.1:${s3Port}`, region: "us-east-1", credentials });
  const create = () =>
    client.send(new CreateBucketCommand({ Bucket: "backups" })).then(
      () => true,
      () => false,
    );
  await eventually("the bucket is created", create, { intervalMs: 200, timeoutMs: 60_000 });
  const ca = await TestCa.create();
  const { cert, key } = await ca.issue({ commonName: "s3", dns: ["s3.storage.svc"] });
  const proxy = createServer({ cert, key }, (socket) => {
    const upstream = connect(s3Port, "127.0.0.1");
    socket.on("error", () => upstream.destroy());
    upstream.on("error", () => socket.destroy());
    socket.pipe(upstream).pipe(socket);
  });
  await new Promise<void>((resolve) => proxy.listen(9000, gateway, resolve));
  node.names.set(s3Host, [gateway]);
  return {
    s3: { AWS_ACCESS_KEY_ID: s3Keys.accessKey, AWS_SECRET_ACCESS_KEY: s3Keys.secretKey },
    "backup-key": { "backup.key": await generateKeyFile() },
    "s3-ca": { "ca.crt": ca.cert },
  };
}

/** Backup targets with fault injection. */
import { mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CreateBucketCommand, S3Client } from "@aws-sdk/client-s3";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { SmallDisk } from "../../framework/cluster/small-disk.ts";
import { Seaweed, s3Keys } from "./seaweed.ts";

export interface FaultyTarget {
  /** The value for `--backup-to`. */
  readonly name: string;
  /** Makes accesses to the target fail or hang. */
  fail(): Promise<void>;
  recover(): Promise<void>;
  close(): Promise<void>;
}

/** Description of each kind for the report. */
export const targetKinds = {
  folder: "an intermittently unavailable directory",
  disk: "an intermittently full disk",
  s3: "S3",
} as const;

export type TargetKind = keyof typeof targetKinds;

export const openFaultyTarget = (kind: TargetKind, dir: string): Promise<FaultyTarget> =>
  ({ folder: openDir, disk: openDisk, s3: openBucket })[kind](dir);

/** A directory that fails like an unmounted disk. */
async function openDir(dir: string): Promise<FaultyTarget> {
  const [mount, away] = [join(dir, "mount"), join(dir, "away")];
  mkdirSync(mount, { recursive: true });
  return {
    name: join(mount, "backups"),
    async fail() {
      renameSync(mount, away);
      writeFileSync(mount, "");
    },
    async recover() {
      rmSync(mount);
      renameSync(away, mount);
    },
    async close() {},
  };
}

const diskBytes = 256 * 1024 * 1024;

async function openDisk(dir: string): Promise<FaultyTarget> {
  const disk = await SmallDisk.mount(dir, diskBytes);
  return {
    name: join(dir, "backups"),
    fail: () => disk.fill(0),
    recover: () => disk.free(),
    close: () => disk.unmount(),
  };
}

const bucket = "backups";

/**
 * A SeaweedFS bucket that fails by killing the server. Members and this process locate it through environment
 * variables.
 */
async function openBucket(dir: string): Promise<FaultyTarget> {
  const server = await Seaweed.start(dir);
  return {
    name: await createBucket(server.s3Port),
    fail: () => server.kill(),
    recover: () => server.start(),
    close: () => server.kill(),
  };
}

/**
 * Points this process's environment at the S3 server on `port`, creates a bucket, and returns a value for
 * `--backup-to`.
 */
export async function createBucket(port: number): Promise<string> {
  Object.assign(process.env, {
    AWS_ENDPOINT_URL_S3: `http://127.0.0.1:${port}`,
    AWS_ACCESS_KEY_ID: s3Keys.accessKey,
    AWS_SECRET_ACCESS_KEY: s3Keys.secretKey,
    AWS_REGION: "us-east-1",
  });
  const client = new S3Client({ forcePathStyle: true });
  await eventually("the bucket is created", () => client.send(new CreateBucketCommand({ Bucket: bucket })), {
    retryOnError: true,
  });
  client.destroy();
  return `s3://${bucket}/etcd`;
}

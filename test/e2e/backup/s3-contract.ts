/**
 * The target contract against the S3 server in the environment. s3-checks.ts runs this file with `bun test`.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  CreateMultipartUploadCommand,
  ListMultipartUploadsCommand,
  PutObjectCommand,
  S3Client,
} from "@aws-sdk/client-s3";
import { openTarget } from "../../../src/backup/open-target.ts";
import { readAll } from "../../../src/backup/target.ts";
import { targetSuite } from "../../../src/backup/testing/target-suite.ts";

const Bucket = new URL(process.env["BACKUP_PLACE"]!).hostname;
const prefix = `contract-${process.pid}`;
const open = (name: string | number) => openTarget(`s3://${Bucket}/${prefix}/${name}`);
const client = new S3Client({ forcePathStyle: true });
let targets = 0;

describe("a real S3 server", () => {
  targetSuite({ fresh: () => open(++targets), largeBytes: 40_000_000 });

  it("lists more than one page", async () => {
    const target = await open("pages");
    const names = Array.from({ length: 1010 }, (_, index) => `a/${String(index).padStart(4, "0")}`);
    for (let first = 0; first < names.length; first += 10) {
      await Promise.all(
        names.slice(first, first + 10).map((name) => target.create(name, [new Uint8Array(1)], 1)),
      );
    }
    const scanned: string[] = [];
    for await (const page of target.scan("a/")) scanned.push(...page.map(({ name }) => name));
    assert.deepEqual(scanned, names);
  });

  it("aborts only its own multipart uploads", async () => {
    const Prefix = `${prefix}/uploads/`;
    const [own, foreign] = ["20260101T000000Z-00000001/timeline.json", "dump.sql"];
    for (const name of [own, foreign]) {
      await client.send(new CreateMultipartUploadCommand({ Bucket, Key: Prefix + name }));
    }
    await (await open("uploads")).removeUnfinished(-60_000);
    const { Uploads = [] } = await client.send(new ListMultipartUploadsCommand({ Bucket, Prefix }));
    assert.deepEqual(
      Uploads.map(({ Key }) => Key),
      [Prefix + foreign],
    );
  });

  it("reports an archived object", {
    skip: process.env["BACKUP_SERVER"] !== "LocalStack" && "SeaweedFS ignores storage classes",
  }, async () => {
    const Key = `${prefix}/archive/a`;
    await client.send(new PutObjectCommand({ Bucket, Key, Body: "a", StorageClass: "GLACIER" }));
    await assert.rejects(readAll(await open("archive"), "a"), { isArchived: true, isMissing: false });
  });
});

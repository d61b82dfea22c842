import assert from "node:assert/strict";
import { after, before, beforeEach, describe, it } from "node:test";
import { openTarget } from "../open-target.ts";
import { type BackupTarget, BackupTargetError, NameTakenError, type OutageWait, readAll } from "../target.ts";
import { setS3Variables } from "../testing/aws-environment.ts";
import { errorResponse, type S3Fault, type S3Request, SmallS3 } from "../testing/small-s3.ts";
import { listAll, targetSuite } from "../testing/target-suite.ts";

/** Two parts. */
const multipartBytes = 5 * 1024 * 1024 + 1000;
const pattern = Buffer.from(Array.from({ length: 251 }, (_, index) => index));
const contentOf = (bytes: number): Buffer => Buffer.alloc(bytes, pattern);
const create = (target: BackupTarget, name: string, bytes: number): Promise<void> =>
  target.create(name, [contentOf(bytes)], bytes);

async function assertContent(target: BackupTarget, name: string, bytes: number): Promise<void> {
  assert.ok(contentOf(bytes).equals(await readAll(target, name)), `${name} has unexpected content`);
}

describe("S3 target", () => {
  const s3 = new SmallS3();
  const environment = { ...process.env };
  let prefixes = 0;
  const fresh = (): Promise<BackupTarget> => openTarget(`s3://${s3.bucket}/prefix/${++prefixes}`);

  before(() => s3.start());
  beforeEach(() => {
    s3.fault = () => undefined;
    s3.objects.clear();
    setS3Variables({
      AWS_ACCESS_KEY_ID: "testkey",
      AWS_SECRET_ACCESS_KEY: "testsecret",
      AWS_CONFIG_FILE: "/dev/null",
      AWS_SHARED_CREDENTIALS_FILE: "/dev/null",
      AWS_REGION: "us-east-1",
      AWS_ENDPOINT_URL_S3: `http://127.0.0.1:${s3.port}`,
    });
  });
  after(async () => {
    setS3Variables(environment);
    await s3.close();
  });

  targetSuite({ fresh, largeBytes: 20_000_000 });

  it("aborts the multipart uploads that failed", () => {
    assert.ok(prefixes > 0);
    assert.equal(s3.multiparts.size, 0);
  });

  it("keeps the progress of an upload and a download through outages", async () => {
    const waitedBytes: number[] = [];
    let state: "up" | "down" | "up again" = "up";
    const target = await openTarget(`s3://${s3.bucket}/outages`, "", false, {
      wait: async (_, bytes, failures) => {
        waitedBytes.push(bytes);
        if (failures === 2) state = "up again";
      },
    });
    s3.fault = ({ query }) =>
      state === "up" && query.get("partNumber") === "2" ? errorResponse(502, "BadGateway") : undefined;
    await create(target, "a/file", multipartBytes);
    state = "up";
    const ranges: (string | undefined)[] = [];
    s3.fault = ({ headers }) => {
      if (state === "down") return "lose response";
      ranges.push(headers.range);
      if (state === "up again") return undefined;
      state = "down";
      return "half a response";
    };
    await assertContent(target, "a/file", multipartBytes);
    assert.deepEqual(ranges.map(Boolean), [false, true]);
    assert.deepEqual(waitedBytes, [1000, 1000, 0, 0]);
    await assert.rejects(readAll(target, "a/missing"), { isMissing: true });
  });

  for (const [step, isStep] of [
    ["a part", ({ query }) => query.get("partNumber") === "2"],
    ["its completion", ({ method, query }) => method === "POST" && query.has("uploadId")],
  ] as [string, (request: S3Request) => boolean][]) {
    it(`repeats only ${step} of an upload after an outage`, async () => {
      const target = await fresh();
      let isDown = true;
      let firstParts = 0;
      s3.fault = (request) => {
        if (request.query.get("partNumber") === "1") firstParts++;
        return isDown && isStep(request) ? errorResponse(502, "BadGateway", "testsecret") : undefined;
      };

      const reasons: string[] = [];
      await target.create(
        "a/file",
        [contentOf(multipartBytes)],
        multipartBytes,
        undefined,
        async (reason) => {
          reasons.push(reason);
          isDown = false;
        },
      );
      await assertContent(target, "a/file", multipartBytes);
      assert.equal(firstParts, 1);
      assert.deepEqual(reasons, ["the server responded 502 BadGateway: [redacted]"]);
    });
  }

  it("sends no part again while an outage lasts", async () => {
    const target = await fresh();
    const unavailable = errorResponse(502, "BadGateway");
    s3.fault = ({ query }) => (query.get("partNumber") === "2" ? unavailable : undefined);

    let partsInOutage = 0;
    const duringOutage = ({ query }: S3Request) => {
      if (query.get("partNumber") === "2") partsInOutage++;
      return query.get("partNumber") === "1" ? undefined : unavailable;
    };
    // Without the permission to list, S3 responds like this for a missing key.
    const afterOutage = ({ method }: S3Request) =>
      method === "HEAD" ? errorResponse(403, "AccessDenied") : undefined;

    const wait: OutageWait = async (_reason, _bytes, failures) => {
      s3.fault = failures < 3 ? duringOutage : afterOutage;
    };
    await target.create("a/file", [contentOf(multipartBytes)], multipartBytes, undefined, wait);
    assert.equal(partsInOutage, 0);

    s3.fault = () => undefined;
    await assertContent(target, "a/file", multipartBytes);
  });

  it("aborts an upload that is given up, or of which another part is rejected", async () => {
    const target = await fresh();
    const upload = (wait: OutageWait) =>
      target.create("a/file", [contentOf(multipartBytes)], multipartBytes, undefined, wait);
    const unavailable = errorResponse(502, "BadGateway");

    s3.fault = ({ query }) => (query.get("partNumber") === "2" ? unavailable : undefined);
    await assert.rejects(
      upload(() => Promise.reject(new Error("given up"))),
      /given up/,
    );
    assert.equal(s3.multiparts.size, 0);

    const responses: Record<string, S3Fault> = { 1: errorResponse(403, "AccessDenied"), 2: unavailable };
    s3.fault = ({ query }) => responses[query.get("partNumber") ?? ""];
    await assert.rejects(
      upload(async () => {}),
      /AccessDenied/,
    );
    assert.equal(s3.multiparts.size, 0);
  });

  it("aborts only its own abandoned multipart uploads, on every page", async () => {
    const target = await fresh();
    const dir = `prefix/${prefixes}`;
    const file = "20260101T000000Z-00000001/timeline.json";
    const add = (id: string, key: string, beginMs = 0) =>
      s3.multiparts.set(id, { key, beginMs, uploadId: undefined, parts: new Map() });
    add("1 other application", `${dir}/dump.sql`);
    add("2 nested cluster", `${dir}/edge/${file}`);
    add("3 other prefix", `${dir}0/${file}`);
    add("4 recent", `${dir}/${file}`, Date.now());
    const kept = [...s3.multiparts.keys()];
    add("5 abandoned", `${dir}/${file}`);
    await target.removeUnfinished(3_600_000);
    assert.deepEqual([...s3.multiparts.keys()], kept);
    s3.multiparts.clear();
  });

  it("recognizes its own object after a lost response", async () => {
    const target = await fresh();
    for (const bytes of [5, multipartBytes]) {
      let commits = 0;
      s3.fault = ({ headers }) =>
        "if-none-match" in headers && commits++ === 0 ? "lose response" : undefined;
      await create(target, `a/${bytes}`, bytes);
      assert.equal(commits, 2);
      await assertContent(target, `a/${bytes}`, bytes);
    }
  });

  for (const [header, status, code] of [
    [/^x-amz-(sdk-)?checksum|^x-amz-trailer/, 400, "InvalidArgument"],
    [/^if-none-match/, 501, "NotImplemented"],
    [/^if-none-match|^content-md5|checksum/, 400, "InvalidRequest"],
  ] as const) {
    it(`works with a server that rejects ${header} with ${status}`, async () => {
      const target = await fresh();
      let rejections = 0;
      s3.fault = ({ headers }) => {
        if (!Object.keys(headers).some((name) => header.test(name))) return undefined;
        rejections++;
        return errorResponse(status, code);
      };
      await create(target, "a/large", multipartBytes);
      await assertContent(target, "a/large", multipartBytes);
      rejections = 0;
      await create(target, "a/small", 5);
      await assert.rejects(create(target, "a/small", 6), NameTakenError);
      await assertContent(target, "a/small", 5);
      assert.equal(rejections, 0, "the target remembers what the server rejects");
    });
  }

  it("does not write unconditionally if it cannot check that the key is free", async () => {
    const target = await fresh();
    await create(target, "a", 5);
    s3.fault = ({ method, headers }) => {
      if (method === "HEAD") return { status: 403 };
      return "if-none-match" in headers ? errorResponse(501, "NotImplemented") : undefined;
    };
    await assert.rejects(create(target, "a", 6), /responded 403/);
    await assertContent(target, "a", 5);
  });

  it("sends Content-MD5 with every body, also after a digest was rejected", async () => {
    const target = await fresh();
    const hasMd5: boolean[] = [];
    s3.fault = ({ method, headers }) =>
      method === "PUT" && hasMd5.push("content-md5" in headers) === 1
        ? errorResponse(400, "BadDigest")
        : undefined;
    await assert.rejects(create(target, "a", 5), /BadDigest/);
    await create(target, "a", multipartBytes);
    assert.deepEqual(hasMd5, [true, true, true]);
  });

  it("deletes an object that the server stored with other content", async () => {
    const target = await fresh();
    s3.fault = ({ method }) => (method === "PUT" ? "corrupt" : undefined);
    for (const bytes of [5, multipartBytes]) {
      await assert.rejects(create(target, "a", bytes), /the stored object is corrupt/);
      assert.deepEqual(await listAll(target), []);
    }
  });

  it("accepts an intact object whose ETag is not its MD5", async () => {
    const target = await fresh();
    s3.fault = () => (response) => ({ ...response, headers: { etag: `"${"0".repeat(32)}"` } });
    for (const bytes of [0, 5]) {
      await create(target, `${bytes}`, bytes);
      await assertContent(target, `${bytes}`, bytes);
    }
  });

  const fileBytes = 300_000;
  const unframed = { "content-length": undefined };
  const downloadFaults: Record<string, readonly S3Fault[]> = {
    "closed connections": ["half a response", "half a response", "half a response"],
    "a response without Content-Length": [(response) => ({ ...response, headers: unframed })],
    "a truncated response without Content-Length": [
      { status: 200, headers: unframed, body: contentOf(1000) },
    ],
    "an ignored range": ["half a response", { status: 200, body: contentOf(fileBytes) }],
    "a shortened range": [
      { status: 200, headers: unframed, body: contentOf(251) },
      { status: 206, headers: { "content-range": `bytes 251-260/${fileBytes}` }, body: contentOf(10) },
    ],
  };
  for (const [name, faults] of Object.entries(downloadFaults)) {
    it(`completes a download after ${name}`, async () => {
      const target = await fresh();
      await create(target, "a", fileBytes);
      const pending = [...faults];
      s3.fault = ({ method }) => (method === "GET" ? pending.shift() : undefined);
      await assertContent(target, "a", fileBytes);
      assert.equal(pending.length, 0);
    });
  }

  it("fails a download that stays truncated or whose object is replaced", async () => {
    const target = await fresh();
    await create(target, "a", fileBytes);
    const truncated = { status: 200, headers: unframed, body: contentOf(1000) };
    s3.fault = ({ method }) => (method === "GET" ? truncated : undefined);
    await assert.rejects(readAll(target, "a"), /could not read a: received 1000 of 300000 bytes/);
    let responses = 0;
    s3.fault = ({ method }) =>
      method === "GET" ? { ...truncated, headers: { ...unframed, etag: `"${responses++}"` } } : undefined;
    await assert.rejects(readAll(target, "a"), /replaced during the download/);
  });

  it("distinguishes an archived object from a missing one and from other errors", async () => {
    const target = await fresh();
    for (const [code, isArchived] of [
      ["InvalidObjectState", true],
      ["AccessDenied", false],
    ] as const) {
      s3.fault = () => errorResponse(403, code);
      const error = await readAll(target, "a").catch((error: unknown) => error);
      assert.ok(error instanceof BackupTargetError);
      assert.deepEqual([error.isArchived, error.isMissing], [isArchived, false]);
    }
  });

  it("distinguishes a wrong configuration from other failures", async () => {
    const target = await fresh();
    for (const [status, code, isMisconfigured] of [
      [403, "AccessDenied", true],
      [404, "NoSuchBucket", true],
      [400, "BadRequest", false],
    ] as const) {
      s3.fault = () => errorResponse(status, code);
      await assert.rejects(target.directories(), { isMisconfigured });
    }
  });

  const object = (name: string) => `<Contents><Key>${name}</Key><Size>1</Size></Contents>`;
  const token = (value: string) => `<NextContinuationToken>${value}</NextContinuationToken>`;
  const [more, last] = ["<IsTruncated>true</IsTruncated>", "<IsTruncated>false</IsTruncated>"];
  const listing = (...elements: string[]) => `<ListBucketResult>${elements.join("")}</ListBucketResult>`;
  const withPages = (pages: readonly string[]): Promise<BackupTarget> => {
    let requests = 0;
    s3.fault = () => ({ status: 200, body: pages[requests++ % pages.length]! });
    return openTarget(`s3://${s3.bucket}`);
  };

  for (const [name, pages] of Object.entries({
    "a truncated page without a token": [listing(more, object("a"))],
    "a cycle of tokens": ["1", "2", "1"].map((value, index) =>
      listing(more, token(value), object(`${index}`)),
    ),
    "the same page under a new token": ["1", "2"].map((value) => listing(more, token(value), object("a"))),
    "a page without IsTruncated": [listing(object("a"))],
    "an object without a size": [listing(last, "<Contents><Key>a</Key></Contents>")],
    "an empty body": [""],
    "an HTML page": ["<html><body>Sign in</body></html>"],
    "XML that stops after an element": [`<ListBucketResult>${last}${object("a")}`],
    "XML that stops inside an element": [`<ListBucketResult>${last}${object("a")}<Contents><Ke`],
    "fewer objects than KeyCount": [listing(last, "<KeyCount>2</KeyCount>", object("a"))],
  })) {
    it(`rejects a listing with ${name}`, async () => {
      await assert.rejects(listAll(await withPages(pages)), /could not list files/);
      await assert.rejects((await withPages(pages)).directories(), BackupTargetError);
    });
  }

  it("continues a listing after empty pages and while there is a token", async () => {
    const pages = [
      listing(more, token("1")),
      listing(last, token("2"), object("a")),
      listing(last, object("b")),
    ];
    const files = await listAll(await withPages(pages));
    assert.deepEqual(
      files.map(({ name }) => name),
      ["a", "b"],
    );
  });

  it("retries a limited number of times", async () => {
    const target = await fresh();
    let requests = 0;
    s3.fault = () => (requests++ < 2 ? errorResponse(500, "InternalError") : undefined);
    await create(target, "a", 3);
    assert.equal(requests, 3);
    s3.fault = () => errorResponse(500, "InternalError", "try again");
    await assert.rejects(
      listAll(target),
      /could not list files: the server responded 500 InternalError: try again/,
    );
  });

  it("names the target, the operation and the cause in errors", async () => {
    const write = async (url: string) => create(await openTarget(url), "a/b", 1);
    await assert.rejects(write("s3://"), /s3:\/\/bucket\/prefix/);
    await assert.rejects(write("gs://bucket"), /s3:\/\/bucket\/prefix/);
    await assert.rejects(write("s3://other/x/"), {
      message: "s3://other/x: could not write a/b: the server responded 404 NoSuchBucket",
    });
    process.env["AWS_ACCESS_KEY_ID"] = "wrong";
    await assert.rejects(write(`s3://${s3.bucket}`), /the server responded 403 AccessDenied/);
    Object.assign(process.env, { AWS_ENDPOINT_URL_S3: "http://127.0.0.1:1", AWS_MAX_ATTEMPTS: "1" });
    await assert.rejects(
      write(`s3://${s3.bucket}`),
      /could not write a\/b: .*(ECONNREFUSED|refused|connect)/i,
    );
  });
});

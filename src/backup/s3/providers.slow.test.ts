/** Runs the contract of a target against the quirks of each provider. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { openTarget } from "../open-target.ts";
import { createText, readAll } from "../target.ts";
import { useBucket } from "../testing/aws-environment.ts";
import { providers, versioning } from "../testing/providers.ts";
import { errorResponse, type S3Quirk } from "../testing/small-s3.ts";
import { targetSuite } from "../testing/target-suite.ts";

/** The SDK's own retries take real time. */
async function useBucketWithoutRetries(quirks: readonly S3Quirk[] = []) {
  const s3 = await useBucket(quirks);
  process.env["AWS_MAX_ATTEMPTS"] = "1";
  return s3;
}

for (const [name, quirksOf] of Object.entries(providers)) {
  describe(`a target in ${name}`, () => {
    let s3: Awaited<ReturnType<typeof useBucket>>;
    let nowMs = 0;
    let prefixes = 0;
    const wait = async () => {
      nowMs += 1000;
    };

    before(async () => {
      s3 = await useBucketWithoutRetries(quirksOf(() => nowMs));
    });
    after(() => s3[Symbol.asyncDispose]());

    const fresh = () => openTarget(`s3://${s3.bucket}/${++prefixes}`, "", false, { wait });
    targetSuite({ fresh, largeBytes: 5_300_000 });
  });
}

describe("a failed request to a bucket", () => {
  it("is an outage only if the server is unavailable, or asks its clients to wait", async () => {
    await using s3 = await useBucketWithoutRetries();
    const target = await openTarget(`s3://${s3.bucket}`);
    for (const [fault, isOutage] of [
      [errorResponse(503, "SlowDown"), true],
      [errorResponse(429, "TooManyRequests"), true],
      [errorResponse(400, "Throttling"), true],
      ["lose response", true],
      [errorResponse(403, "AccessDenied"), false],
      [errorResponse(500, "InternalError"), false],
    ] as const) {
      s3.fault = () => fault;
      await assert.rejects(readAll(target, "a"), { isOutage, isMissing: false });
    }

    s3.fault = () => ({ status: 200, body: "<R/>" });
    await assert.rejects(target.directories(), { isOutage: false });
  });

  it("does not count against a header if it was throttled", async () => {
    await using s3 = await useBucketWithoutRetries();
    const target = await openTarget(`s3://${s3.bucket}`, "", false, { wait: async () => {} });
    const hasHeaders: boolean[] = [];
    s3.fault = ({ headers }) => {
      hasHeaders.push("content-md5" in headers && "if-none-match" in headers);
      return hasHeaders.length === 1 ? errorResponse(400, "Throttling") : undefined;
    };

    await createText(target, "a", "text");
    assert.deepEqual(hasHeaders, [true, true]);
  });

  it("is waited for only after a response, if the caller requires one", async () => {
    await using s3 = await useBucketWithoutRetries();
    const wait = async () => {
      s3.fault = () => undefined;
    };
    const target = await openTarget(`s3://${s3.bucket}`, "", false, { wait, requiresResponse: true });

    s3.fault = () => "lose response";
    await assert.rejects(target.directories(), { isOutage: true });

    for (const fault of [errorResponse(503, "SlowDown"), "lose response"] as const) {
      s3.fault = () => fault;
      assert.deepEqual(await target.directories(), []);
    }
  });
});

describe("a deletion in a bucket", () => {
  /** Deletes two files, and returns what the target has reported. */
  async function reportsOf(quirks: readonly S3Quirk[], rule?: string): Promise<boolean[]> {
    await using s3 = await useBucketWithoutRetries(quirks);
    const body = `<LifecycleConfiguration><Rule>${rule}</Rule></LifecycleConfiguration>`;
    s3.fault = ({ query }) => (rule && query.has("lifecycle") ? { status: 200, body } : undefined);

    const reports: boolean[] = [];
    const onVersioned = (keepsDeletedFiles: boolean) => void reports.push(keepsDeletedFiles);
    const target = await openTarget(`s3://${s3.bucket}/sites/1`, "", false, { onVersioned });
    for (const name of ["a", "b"]) {
      await createText(target, name, "text");
      await target.remove(name);
    }
    return reports;
  }

  it("reports versioning once, and erases no version", async () => {
    const hidden = new Set<string>();
    assert.deepEqual(await reportsOf([versioning(hidden)]), [true]);
    assert.deepEqual([...hidden], ["sites/1/a", "sites/1/b"]);
    assert.deepEqual(await reportsOf([]), []);
  });

  const enabled = "<Status>Enabled</Status>";
  const expiration = (more = "") =>
    `<NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays>${more}</NoncurrentVersionExpiration>`;
  const filtered = (filter: string) => `${enabled}${expiration()}<Filter>${filter}</Filter>`;

  for (const [name, rule, keepsFiles] of [
    ["the whole bucket", filtered(""), false],
    ["a shorter prefix", filtered("<Prefix>sites/</Prefix>"), false],
    ["another prefix", filtered("<Prefix>sites/2/</Prefix>"), true],
    ["another prefix in the old form", `${enabled}${expiration()}<Prefix>logs/</Prefix>`, true],
    ["a tag", filtered("<Tag><Key>a</Key><Value>b</Value></Tag>"), true],
    [
      "large files",
      filtered("<And><Prefix>sites/</Prefix><ObjectSizeGreaterThan>9</ObjectSizeGreaterThan></And>"),
      true,
    ],
    [
      "all but the last version",
      enabled + expiration("<NewerNoncurrentVersions>1</NewerNoncurrentVersions>"),
      true,
    ],
    ["current files", `${enabled}<Expiration><Days>7</Days></Expiration>`, true],
    ["nothing while it is disabled", `<Status>Disabled</Status>${expiration()}`, true],
  ] as const) {
    it(`${keepsFiles ? "frees no" : "frees"} space with a rule for ${name}`, async () => {
      assert.deepEqual(await reportsOf([versioning()], rule), [keepsFiles]);
    });
  }
});

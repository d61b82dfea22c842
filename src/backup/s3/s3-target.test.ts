import assert from "node:assert/strict";
import { after, before, beforeEach, describe, it } from "node:test";
import { branchId, formatName } from "../names.ts";
import { openTarget } from "../open-target.ts";
import { type BackupTarget, BackupTargetError, readWhole } from "../target.ts";
import { SmallS3 } from "../testing/small-s3.ts";
import { targetSuite } from "../testing/target-suite.ts";

const variables = {
  AWS_ACCESS_KEY_ID: "testkey",
  AWS_SECRET_ACCESS_KEY: "testsecret",
  AWS_CONFIG_FILE: "/dev/null",
  AWS_SHARED_CREDENTIALS_FILE: "/dev/null",
};

describe("backups in S3", () => {
  const s3 = new SmallS3();
  let prefixes = 0;
  const fresh = (): Promise<BackupTarget> => openTarget(`s3://${s3.bucket}/prefix/${++prefixes}`);
  const before_ = { ...process.env };

  before(async () => {
    await s3.start();
    Object.assign(process.env, variables, { AWS_ENDPOINT_URL_S3: s3.url });
  });
  beforeEach(() => {
    s3.fault = () => undefined;
  });
  after(async () => {
    for (const name of [...Object.keys(variables), "AWS_ENDPOINT_URL_S3"]) {
      if (before_[name] === undefined) delete process.env[name];
      else process.env[name] = before_[name];
    }
    await s3.close();
  });

  const largeBytes = 20_000_000;
  targetSuite({ fresh, largeBytes });

  it("leaves no parts behind", async () => {
    assert.ok(prefixes > 0);
    assert.equal(s3.multiparts.size, 0);
  });

  it("removes the parts that killed processes have left", async () => {
    const target = await fresh();
    const dir = `prefix/${prefixes}`;
    const file = formatName({ kind: "branch", branch: branchId(0, 1) });
    const begun = { uploadId: undefined, parts: new Map() };
    s3.multiparts.set("old", { ...begun, key: `${dir}/${file}`, beginMs: Date.now() - 7_200_000 });
    s3.multiparts.set("new", { ...begun, key: `${dir}/${file}`, beginMs: Date.now() });
    s3.multiparts.set("other", { ...begun, key: "elsewhere/c", beginMs: 0 });
    await target.removeUnfinished(3_600_000);
    assert.deepEqual([...s3.multiparts.keys()], ["new", "other"]);
    s3.multiparts.clear();
  });

  it("knows its own file when the answer was lost", async () => {
    const target = await fresh();
    for (const bytes of [5, largeBytes]) {
      const left = new Set(["PUT", "POST"]);
      s3.fault = ({ method, query }) => {
        const stores = !query.has("uploads") && !query.has("partNumber") && left.delete(method);
        return stores ? "lose answer" : undefined;
      };
      const name = `a/${bytes}`;
      await target.create(name, [new Uint8Array(bytes)], bytes);
      assert.equal(left.size, 1, "an answer was lost");
      assert.equal((await target.list(name))[0]!.bytes, bytes);
    }
  });

  it("reads on where the connection broke", async () => {
    const target = await fresh();
    const bytes = new Uint8Array(3_000_000).map((_, at) => at * 7);
    await target.create("a", [bytes], bytes.length);
    let broken = 0;
    s3.fault = ({ method }) => (method === "GET" && broken++ < 3 ? "half an answer" : undefined);
    assert.ok(Buffer.from(await readWhole(target, "a")).equals(bytes));
    assert.equal(broken, 4);
  });

  it("writes where the server knows no conditions", async () => {
    const target = await fresh();
    let refused = 0;
    s3.fault = ({ method }) =>
      method === "PUT" && refused++ === 0 ? { status: 501, code: "NotImplemented" } : undefined;
    await target.create("a", [new Uint8Array(3)], 3);
    assert.equal((await target.list()).length, 1);
  });

  it("tries again, and not for ever", async () => {
    const target = await fresh();
    let asked = 0;
    s3.fault = () => (asked++ < 2 ? { status: 503, code: "SlowDown" } : undefined);
    await target.create("a", [new Uint8Array(3)], 3);
    assert.equal(asked, 3);
    s3.fault = () => ({ status: 503, code: "SlowDown" });
    await assert.rejects(
      target.list(),
      /could not list files: the server responded 503 SlowDown: no: SlowDown/,
    );
  });

  it("says what is wrong", async () => {
    const rejects = async (place: string, pattern: RegExp): Promise<void> => {
      await assert.rejects(
        openTarget(place).then((target) => target.create("a/b", [new Uint8Array(1)], 1)),
        (error: Error) => {
          assert.match(error.message, pattern);
          return true;
        },
      );
    };
    await rejects("s3://", /s3:\/\/bucket\/prefix was expected/);
    await rejects("gs://bucket", /a folder or s3:\/\/bucket\/prefix was expected/);
    await rejects(
      "s3://other/x/",
      /^s3:\/\/other\/x: could not write a\/b: the server responded 404 NoSuchBucket/,
    );
    process.env["AWS_ACCESS_KEY_ID"] = "wrong";
    await rejects(`s3://${s3.bucket}`, /the server responded 403 AccessDenied/);
    process.env["AWS_ACCESS_KEY_ID"] = variables.AWS_ACCESS_KEY_ID;
    process.env["AWS_ENDPOINT_URL_S3"] = "http://127.0.0.1:1";
    await rejects(`s3://${s3.bucket}`, /could not write a\/b: .*(ECONNREFUSED|refused|connect)/i);
    process.env["AWS_ENDPOINT_URL_S3"] = s3.url;
    assert.ok(new BackupTargetError("x") instanceof Error);
  });
});

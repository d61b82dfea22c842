import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { loadInvalid } from "./testing/load.ts";
import { parseWitnessUrl } from "./witness-url.ts";

describe("--witness", () => {
  it("names an etcd key or an S3 object", () => {
    const hosts = ["https://a:443", "https://[::1]:2379"];
    assert.deepEqual(parseWitnessUrl("https://a:443,[::1]:2379/w/1"), { isS3: false, hosts, key: "/w/1" });
    assert.deepEqual(parseWitnessUrl("s3://bucket/w/1"), { isS3: true, hosts: ["bucket"], key: "w/1" });
  });

  it("rejects incomplete and contradictory settings", async () => {
    const urls = [
      "a:1/w",
      "http://a/w",
      "http://a:1",
      "http://a:1/",
      "http://a:99999/w",
      "http://a:1/w,http://b:1/w",
      "s3://b",
      "s3://b/w/",
    ];
    const cases: (readonly [string, RegExp])[] = [
      ...urls.map((url) => [`--witness=${url}`, /^--witness: expected http/] as const),
      ["--witness=https://me:SECRET@a:1/w", /^(?!.*SECRET).*must not contain credentials/],
      ["--witness=http://a:1/w --witness-cacert=c", /--witness-cacert needs an https/],
      ["--witness=https://a:1/w --witness-cert=c", /needs --witness-key/],
      ["--witness=https://a:1/w --witness-user=u", /needs --witness-password-file/],
      ["--witness=s3://b/w --witness-user=u --witness-password-file=p", /needs the URL of an etcd/],
      ...["b/w", "b//w/", "b/w/backup"].map(
        (to) => [`--witness=s3://b/w --backup-to=s3://${to}`, /would hide the backup/] as const,
      ),
      ["--witness=s3://b/w --shared-log=postgres://db/etcd", /cannot be combined with --shared-log/],
    ];
    for (const [args, expected] of cases)
      assert.match((await loadInvalid({ args: args.split(" ") })).error, expected, args);
  });
});

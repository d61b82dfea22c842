import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { parseInitialCluster } from "./bootstrap.ts";
import { entries } from "./config.ts";
import { redactArgs, redactMessage } from "./redact.ts";
import { load } from "./testing/load.ts";

describe("redactArgs", () => {
  it("hides credentials, and leaves other URLs as they are", () => {
    assert.deepEqual(redactArgs(["--a=http://h:1,http://u:p@h:2", "postgres://h:1/d", "postgres://u:p/@h"]), [
      "--a=http://h:1,http://...@h:2",
      "postgres://h:1/d",
      "postgres://...@h",
    ]);
  });

  for (const piece of ["-", ":", "http://", "postgres://"]) {
    it(`takes linear time for a long run of ${piece}`, () => {
      const run = piece.repeat(32_000);
      const before = process.cpuUsage();
      assert.deepEqual(redactArgs([run, `://${run}`]), [run, `://${run}`]);
      // Quadratic time takes seconds.
      assert.ok(process.cpuUsage(before).user < 500_000);
    });
  }
});

describe("a malformed value with a password", () => {
  const urls = [..."@, /#", "://"].map((mark) => `https://u:SECRET${mark}SECRET@h:1/k`);
  const malformed = [...urls, "me:SECRET@h:1/k", "https:/u:SECRET@h/k"];
  const stores = ["witness", "witness-user", "shared-log", "backup-to"];
  const addresses = entries
    .map(([, { flag }]) => flag)
    .filter((flag) => /(urls|endpoints|address|srv|cors|initial-cluster)$/.test(flag));

  it("is not quoted by the parser of --initial-cluster", () => {
    for (const value of malformed)
      assert.throws(
        () => parseInitialCluster(`a=${value}`),
        ({ message }: Error) => !message.includes("SECRET"),
      );
  });

  for (const flag of [...stores, ...addresses]) {
    it(`is not displayed for --${flag}`, async () => {
      assert.doesNotMatch(redactArgs(urls.map((url) => `--${flag}x=${url}`)).join(), /SECRET/);
      for (const value of [...malformed, `s3://b/k?${stores.includes(flag) ? "key" : "password"}=SECRET`]) {
        const inputs = [
          { args: [`--${flag}`, value] },
          { args: [`--${flag}=${value}`] },
          { args: [`---${flag}=${value}`] },
          { env: { [`ETCD_${flag.toUpperCase().replaceAll("-", "_")}`]: value } },
          ...["", "*", "|", "!"].map((mark) => ({
            args: ["--config-file=c"],
            files: { c: `${flag}: ${mark}${value}` },
          })),
        ];
        for (const input of inputs) {
          const shown = { ...(await load(input)), config: undefined, args: redactArgs(input.args ?? []) };
          assert.doesNotMatch(JSON.stringify(shown), /SECRET/);
        }
      }
    });
  }
});

it("redacts a repeated secret in one pass over the message", () => {
  const args = ["--auth-token", ".", "", "--auth-token", "."];
  assert.equal(redactMessage("invalid value .", args), "invalid value ...");
});

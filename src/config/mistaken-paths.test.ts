// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these strings are settings.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { checkIgnoredSettings } from "./ignored-settings.ts";
import { loadValid } from "./testing/load.ts";

const configWith = async (flag: string, value: string) =>
  (await loadValid({ args: [`--${flag}=${value}`] })).config;

describe("a path of etclite's own", () => {
  const mistaken = [
    '"s3://bucket/site"',
    "'/backup'",
    " /backup",
    "~/backup",
    "$HOME/backup",
    "%USERPROFILE%\\backup",
    "/backup/${NODE}",
    "/backup/$NODE",
    "/backup/$(POD_NAME)",
    "s3://bucket/${NODE}",
    "file:///backup",
    ":memory:",
    "/backup/site-$NODE",
    "/backup/$node",
    "s3://bucket/$HOSTNAME-etcd",
    "s3://bucket/%H",
    "/backup/{{ node }}",
    '/backup/"n1"',
    "/backup\r",
    "s3//bucket/site",
    "s3://bucket--use1-az4--x-s3/site",
    "s3://point--use1-az4--xa-s3",
  ];

  it("is not used as a backup if it looks mistaken, and stops a member without data", async () => {
    for (const value of mistaken) {
      const config = await configWith("backup-to", value);
      assert.equal(config.backupTo, "", value);
      assert.throws(
        () => checkIgnoredSettings(config),
        ({ message }: Error) => message.includes(JSON.stringify(value)),
      );
    }
  });

  it("is not shown if it may have a password", async () => {
    const config = await configWith("backup-to", "user@nas:/backup");
    assert.throws(() => checkIgnoredSettings(config), /--backup-to is "\.\.\.", and it is on another host/);
  });

  it("stays in use as an audit log, but stops a member without data", async () => {
    const config = await configWith("audit-log", "~/audit.log");
    assert.equal(config.auditLog, "~/audit.log");
    assert.throws(() => checkIgnoredSettings(config), /--audit-log is "~\/audit.log"/);
  });

  it("may have those characters elsewhere", async () => {
    for (const value of [
      "./~backup",
      "C:\\backup",
      "\\\\host\\c$\\b",
      "/a$b/o'x~",
      "s3://b/a%20b%20",
      "at:noon",
    ]) {
      const config = await configWith("backup-to", value);
      assert.deepEqual([config.backupTo, config.ignoredSettings], [value, []]);
    }
  });
});

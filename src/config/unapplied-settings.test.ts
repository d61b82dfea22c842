// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these strings are settings.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { checkIgnoredSettings } from "./ignored-settings.ts";
import { loadValid } from "./testing/load.ts";

async function beside(text: string, args: string[] = [], env: Record<string, string> = {}) {
  return (await loadValid({ args: ["--config-file=c.yml", ...args], env, files: { "c.yml": text } })).config;
}

const withBackup = "backup-to: /b\nbackup-keep: 3\n";

describe("a flag or variable beside a file", () => {
  it("is no problem if the file has its value in another form, or implies it", async () => {
    const configs = [
      await beside("backup-to: /srv/b\nbackup-retention: 720h", [
        "--backup-to=/srv/./b/",
        "--backup-retention=30d",
      ]),
      await beside("cluster-secret-file: /s", ["--enable-authorization"]),
      await beside("backup-to: s3://b/${ETCD_BACKUP_TO}", [], { ETCD_BACKUP_TO: "site" }),
      await beside("", ["--audit-log-maxsize=0", "--backup-to="], { ETCD_WITNESS: "no" }),
    ];
    for (const config of configs) assert.deepEqual(config.ignoredSettings, []);
  });

  it("is only logged if it belongs to etcd or to Bitnami's image", async () => {
    const config = await beside("", ["--client-cert-auth"], { ETCD_ROOT_PASSWORD_FILE: "/p" });
    assert.deepEqual([config.ignoredSettings, config.awaitsAuthentication], [[], undefined]);
  });

  it("prevents no start if it turns a protection off", async () => {
    const config = await beside("enable-authorization: true", ["--enable-authorization=false"]);
    assert.equal(config.ignoredSettings.length, 1);
    checkIgnoredSettings(config);
  });

  it("is named without its value", async () => {
    const config = await beside("", ["--shared-log=postgres://u:hunter2@h/d"]);
    assert.throws(() => checkIgnoredSettings(config), /--shared-log is ignored/);
    assert.doesNotMatch(JSON.stringify(config), /hunter2/);
  });
});

describe("a member with data and an ignored protection", () => {
  it("has no backup instead of an unencrypted one", async () => {
    assert.equal((await beside(withBackup, ["--backup-key-file=/k"])).backupTo, "");
    assert.equal((await beside(withBackup, [], { ETCD_BACKUP_KEY_FILE: "/k" })).backupTo, "");
    assert.equal(
      (await beside(`${withBackup}backup-key-file: /old`, ["--backup-key-file=/k"])).backupTo,
      "/b",
    );

    const misspelled = await loadValid({ env: { ETCD_BACKUP_TO: "/b", ETCD_BACKUP_KEYFILE: "/k" } });
    assert.equal(misspelled.config.backupTo, "");
    assert.equal((await beside(withBackup, [], { ETCD_BACKUP_KEYFILE: "/k" })).backupTo, "");
  });

  it("retains every recovery point", async () => {
    const configs = [
      await beside(`${withBackup}backup-retention: 30`),
      await beside(`${withBackup}backup-retention: "30"`),
      await beside(`${withBackup}backup-retention: \${DAYS}`, [], { DAYS: "30" }),
      await beside(`${withBackup}backup-retension: 30d`),
      await beside(withBackup, ["--backup-retention=30d"]),
      await beside(withBackup, ["--backup-keep=50"]),
    ];
    for (const config of configs) {
      assert.deepEqual([config.backupRetentionMs, config.backupKeep], [0, 0]);
      assert.throws(() => checkIgnoredSettings(config), /deletes no recovery point/);
    }
  });

  it("awaits authentication, unless the file enables that", async () => {
    for (const flag of ["--enable-authorization", "--root-password-file=/p", "--cluster-secret-file=/s"]) {
      assert.equal((await beside("", [flag])).awaitsAuthentication, true);
      assert.equal((await beside("enable-authorization: true", [flag])).awaitsAuthentication, undefined);
    }

    const misspelled = await loadValid({ env: { ETCD_ENABLE_AUTHORISATION: "true" } });
    assert.equal(misspelled.config.awaitsAuthentication, true);
    const besideFile = await beside("name: a", [], { ETCD_ENABLE_AUTHORISATION: "true" });
    assert.equal(besideFile.awaitsAuthentication, true);
    assert.throws(() => checkIgnoredSettings(besideFile), /did you mean ETCD_ENABLE_AUTHORIZATION/);
  });

  it("keeps the restriction of client names, and manual recovery", async () => {
    const config = await beside("", ["--client-cert-allowed-cn=app", "--recovery=manual"]);
    assert.deepEqual([config.clientCertAllowedCn, config.recovery], [["app"], "manual"]);
  });
});

it("a duration without a unit is valid if it is 0, or etcd's", async () => {
  const config = await beside(`${withBackup}backup-retention: 0\ncorrupt-check-time: 5000000`);
  assert.deepEqual([config.backupRetentionMs, config.corruptCheckTimeMs, config.ignoredSettings], [0, 5, []]);
});

it("the variables of a script around etcd prevent no start", async () => {
  const env = { ETCD_BACKUP_DIR: "/b", ETCD_BACKUP_RETENTION: "5", ETCD_BACKUP_KEY: "k", ETCD_RECOVER: "1" };
  checkIgnoredSettings((await loadValid({ env })).config);
  checkIgnoredSettings(await beside("name: a", [], env));
});

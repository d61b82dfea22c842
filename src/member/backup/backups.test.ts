import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { configFromObject } from "../../config/from-object.ts";
import { loadInvalid, loadYaml } from "../../config/testing/load.ts";
import { recordingLogger } from "../../lib/testing/recording-logger.ts";
import { isInDataDir, openBackups } from "./backups.ts";

describe("--backup-to", () => {
  it("rejects invalid settings", async () => {
    const wrong: readonly (readonly [flags: string[], words: string])[] = [
      [
        ["--backup-to=b", "--storage-backend=memory"],
        "--backup-to requires a WAL, which --storage-backend=memory does not have",
      ],
      [["--backup-delay=-1s"], "--backup-delay must not be negative (set to -1s)"],
      [["--backup-snapshot-interval=0s"], "--backup-snapshot-interval must be >0 (set to 0s)"],
    ];
    for (const [args, input] of wrong) assert.equal((await loadInvalid({ args })).error, input);
  });

  it("rejects a --recovery that the member could not carry out", async () => {
    const several = "--initial-cluster=default=http://localhost:2380,b=http://localhost:2381";
    const cases = [
      [["--recovery=automatic", several], /requires a single member or/],
      [["--recovery=automatic", "--backup-to=b", several], /requires a single member or/],
      [["--recovery=automatic", "--shared-log=postgres://db/etcd"], /cannot be combined with --shared-log/],
    ] as const;
    for (const [args, expected] of cases) assert.match((await loadInvalid({ args })).error, expected);
  });

  it("accepts a --recovery that only forbids something in every deployment", async () => {
    const deployments = [
      "initial-cluster: default=http://localhost:2380,b=http://localhost:2381\nbackup-to: b",
      "shared-log: postgres://db/etcd",
    ];
    for (const deployment of deployments) {
      for (const recovery of ["manual", "off"])
        assert.equal((await loadYaml(`${deployment}\nrecovery: ${recovery}`)).config.recovery, recovery);
    }
  });

  it("reads recovery: off as a word, although it is a boolean in YAML 1.1", async () => {
    assert.equal((await loadYaml("recovery: off")).config.recovery, "off");
  });

  it("detects a target inside the data directory", () => {
    const targets = {
      "/data/backups": true,
      "/data": true,
      "/data2": false,
      "/": false,
      "s3://data/x": false,
    };
    for (const [backupTo, isInside] of Object.entries(targets)) {
      assert.equal(isInDataDir({ backupTo, dataDir: "/data" }), isInside, backupTo);
    }
    assert.equal(isInDataDir({ backupTo: "n1.etcd/backups", dataDir: "./n1.etcd" }), true);
  });

  it("fails startup for an invalid target", async () => {
    for (const target of ["ftp://host/folder", "s3:/bucket/folder"]) {
      const config = configFromObject({ backupTo: target });
      await assert.rejects(openBackups(config, recordingLogger()), {
        message: new RegExp(`^invalid backup target "${target}"`),
      });
    }
  });
});

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { configFromObject } from "../config/from-object.ts";
import { loadInvalid } from "../config/testing/load.ts";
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

  it("rejects --backup-on-empty where no member could act for the cluster", async () => {
    const several = "--initial-cluster=default=http://localhost:2380,b=http://localhost:2381";
    for (const flags of [
      [],
      ["--backup-to=b", several],
      ["--backup-to=b", "--shared-log=postgres://db/etcd"],
    ]) {
      const { error } = await loadInvalid({ args: ["--backup-on-empty=wait", ...flags] });
      assert.match(String(error), /^--backup-on-empty=wait requires --backup-to/);
    }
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
      await assert.rejects(openBackups(config), {
        message: new RegExp(`^invalid backup target "${target}"`),
      });
    }
  });
});

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { decodeConfChange } from "../codec/conf-change-wire.ts";
import { decodeLogMetadata } from "../codec/log-metadata.ts";
import { emptyConfState } from "../codec/raftpb/entry.ts";
import { configFromObject } from "../config/from-object.ts";
import type { ClusterId, MemberId, RaftIndex, Revision, Term } from "../lib/ids.ts";
import { silentLogger } from "../lib/testing/silent-logger.ts";
import { confStateRow } from "../membership/conf-state-row.ts";
import { openData } from "./open-data.ts";
import { checkLogKind } from "./shared-log-marker.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-marker-"));
after(() => rmSync(root, { recursive: true, force: true }));

const sharedLog = "postgres://db/etclite";
const clusterId = 5n as ClusterId;
const noMetadata = { metadata: new Uint8Array(0) };

/** The timeout is generous, for busy hosts. */
const limits = { timeout: 60_000 };

describe("the marker of a shared log's cache", () => {
  it("names the cluster before any data is imported", limits, async () => {
    const config = configFromObject({ dataDir: join(root, "new"), sharedLog });
    await (await openData(config, silentLogger, { cacheOf: clusterId })).close();
    assert.equal((await checkLogKind(config))?.clusterId, clusterId);
  });

  it(
    "is missing from a Raft member whose WAL is in --wal-dir, which is therefore rejected",
    limits,
    async () => {
      const dataDir = join(root, "raft");
      const data = await openData(configFromObject({ dataDir, walDir: join(root, "wal") }), silentLogger);
      await (await data.openWal(noMetadata, 0 as RaftIndex)).wal.close();
      await data.close();
      await assert.rejects(
        checkLogKind(configFromObject({ dataDir, sharedLog })),
        /belongs to a Raft member/,
      );
    },
  );

  it("is replaced by a WAL of another cluster with --force-new-cluster", limits, async () => {
    const dataDir = join(root, "forced");
    const memberId = 6n as MemberId;
    const cache = await openData(configFromObject({ dataDir, sharedLog }), silentLogger, {
      cacheOf: clusterId,
    });
    await cache.stores.current.write({
      versions: [],
      meta: [confStateRow({ ...emptyConfState, voters: [memberId] })],
      appliedIndex: 3 as RaftIndex,
      appliedTerm: 2 as Term,
      revision: 1 as Revision,
      compactRevision: 0 as Revision,
    });
    await cache.close();
    const forced = await openData(configFromObject({ dataDir, forceNewCluster: true }), silentLogger);
    const { wal, contents } = await forced.openWal(noMetadata, 3 as RaftIndex);
    await wal.close();
    await forced.close();
    const ids = decodeLogMetadata(contents.metadata);
    assert.deepEqual(
      contents.entries.map(({ data }) => decodeConfChange(data).nodeId),
      [ids.nodeId],
    );
    assert.notEqual(ids.clusterId, clusterId);
  });
});

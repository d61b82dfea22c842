import assert from "node:assert/strict";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { readMarker, type SharedLogMarker, writeMarker } from "./shared-log-marker.ts";

it("keeps the lost position, and rejects a marker without a checksum", async () => {
  const dir = await mkdtemp(join(tmpdir(), "marker-"));
  try {
    const text = '{"clusterId":"a","memberId":"b","lostPosition":{"revision":7,"term":3}}\n';
    await writeFile(join(dir, "shared-log.json"), text);
    await assert.rejects(readMarker(dir), /has an unknown format: remove the data directory/);

    const marker = { clusterId: 10n, memberId: 11n, lostPosition: { revision: 7, term: 3 } };
    await writeMarker(dir, marker as SharedLogMarker);
    assert.deepEqual(await readMarker(dir), marker);
  } finally {
    await rm(dir, { recursive: true });
  }
});

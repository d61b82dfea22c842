import assert from "node:assert/strict";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { readMarker, writeMarker } from "./shared-log-marker.ts";

it("keeps the lost position in a marker of an earlier build", async () => {
  const dir = await mkdtemp(join(tmpdir(), "marker-"));
  try {
    const text = '{"clusterId":"a","memberId":"b","lostPosition":{"revision":7,"term":3}}\n';
    await writeFile(join(dir, "shared-log.json"), text);
    const expected = { clusterId: 10n, memberId: 11n, lostPosition: { revision: 7, term: 3 } };
    const marker = await readMarker(dir);
    assert.deepEqual(marker, expected);
    await writeMarker(dir, marker!);
    assert.deepEqual(await readMarker(dir), expected);
  } finally {
    await rm(dir, { recursive: true });
  }
});

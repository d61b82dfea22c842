import assert from "node:assert/strict";
import { it } from "node:test";
import { readFile, replaceFile } from "../../../lib/disk.ts";
import { FaultDisk } from "../../../lib/testing/fault-disk.ts";
import { recordFile } from "./bootstrap-record.ts";

it("treats a corrupt record as missing, also if it has lost its checksum", async () => {
  const disk = new FaultDisk();
  await disk.makeDir("/member");
  const file = recordFile(
    () => disk,
    "/member",
    "record",
    () => "first",
  );
  assert.equal(await file.read(), undefined);
  await file.update({ hasYielded: true });
  assert.deepEqual(await file.read(), { nonce: "first", hasYielded: true });
  const text = new TextDecoder().decode(await readFile(disk, "/member/record"));
  for (const corrupt of [
    "",
    "0",
    '{"nonce":"first"}\n',
    text.replace("crc", "crb"),
    "\0".repeat(text.length),
    text.slice(0, -5),
    text.replace("first", "firsu"),
  ]) {
    await replaceFile(disk, "/member", "record", corrupt);
    assert.equal(await file.read(), undefined, corrupt);
  }
});

import assert from "node:assert/strict";
import { it } from "node:test";
import { replaceFile } from "../../../lib/disk.ts";
import { FaultDisk } from "../../../lib/testing/fault-disk.ts";
import { RecordFile } from "./bootstrap-record.ts";

it("takes over the record of an earlier build", async () => {
  const disk = new FaultDisk();
  await disk.makeDir("/member");
  const members = '[{"name":"a","ticket":"n","peerUrls":["http://a:2380"]}]';
  const text = `{"ticket":"n","founding":${members},"refusal":"removed","yielded":true}\n`;
  await replaceFile(disk, "/member", "founding", text);
  const file = new RecordFile(() => disk, "/member", assert.fail);
  const decision = [{ name: "a", nonce: "n", peerUrls: ["http://a:2380"] }];
  const record = { nonce: "n", decision, rejection: "removed", hasYielded: true };
  assert.deepEqual(await file.read(), record);

  await file.update({ hasYielded: false });
  assert.deepEqual(await disk.list("/member"), ["bootstrap.json"]);
  // A crash can leave both files.
  await replaceFile(disk, "/member", "founding", text);
  assert.deepEqual(await file.read(), { ...record, hasYielded: false });
});

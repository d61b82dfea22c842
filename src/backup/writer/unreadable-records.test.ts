import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { failOpen } from "../../runtime/testing/failing-open.ts";
import { readMembersRecord } from "../../server/known-members.ts";
import { textFileAt } from "./recovery-points-file.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-records-"));
after(() => rmSync(root, { recursive: true, force: true }));

const owner = { name: "a", clusterSecretFile: join(root, "secret"), initialClusterToken: "t" };

describe("a record that a member can serve without", {
  skip: process.platform !== "linux" && "injects Linux's errors",
}, () => {
  const readers: Record<string, () => Promise<unknown>> = {
    "members.json": () => readMembersRecord(owner),
    "backup-position": () => textFileAt(join(root, "backup-position")).read(),
  };

  for (const [file, read] of Object.entries(readers)) {
    for (const name of ["EACCES", "EBADMSG", "EUCLEAN"] as const) {
      it(`counts as missing after ${name}, which every start would meet: ${file}`, async () => {
        const missing = await read();

        using _ = failOpen(file, name);
        assert.equal(await read(), missing);
      });
    }

    it(`does not count as missing after EMFILE: ${file}`, async () => {
      using _ = failOpen(file, "EMFILE");
      await assert.rejects(read(), { code: "EMFILE" });
    });
  }
});

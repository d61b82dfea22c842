/** Checks that the equivalent of each etcd bug is detected, and that docs/reliability.md lists them all. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { repository } from "../../support/paths.ts";
import { authenticateMeanwhile, defragmentMeanwhile, receiveTwice } from "./after-snapshots.ts";
import { etcdBugs } from "./all.ts";
import { find } from "./etcd-bug.ts";
import { readAsOldLeader } from "./late-answers.ts";
import { heading, rowStart } from "./page.ts";

/** Generous, for busy hosts. */
const limitMs = 120_000;
const triesMax = 60;

describe("a bug that etcd had is found here:", () => {
  for (const bug of etcdBugs) {
    const { firstSeed = 1, name, issue } = bug;
    it(`${name} (${issue})`, { timeout: limitMs }, async () => {
      const found = await find(bug, firstSeed, triesMax);
      assert.match(found?.message ?? `nothing, in ${triesMax} seeds from ${firstSeed}`, bug.found);
    });
  }

  it("in docs/reliability.md, too", () => {
    const section = readFileSync(join(repository, "docs", "reliability.md"), "utf8").split(heading)[1] ?? "";
    for (const bug of etcdBugs) {
      assert.ok(section.includes(rowStart(bug)), `npm run suite -- sim --bugs: ${bug.name}`);
    }
  });
});

describe("the program as it is", () => {
  it("answers no read by heartbeats of before", () => readAsOldLeader());

  for (const seed of [1, 2, 6]) {
    it(`gives no rights to whom a member did not know, with seed ${seed}`, { timeout: limitMs }, () =>
      authenticateMeanwhile(seed),
    );
    it(`can be defragmented while a snapshot is installed, with seed ${seed}`, { timeout: limitMs }, () =>
      defragmentMeanwhile(seed),
    );
    it(`takes a snapshot that comes twice, with seed ${seed}`, { timeout: limitMs }, () =>
      receiveTwice(seed),
    );
  }
});

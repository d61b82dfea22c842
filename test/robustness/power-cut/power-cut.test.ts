import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { repository } from "../../framework/paths.ts";
import { Random } from "../../framework/random.ts";
import { chooseCuts } from "./choose-cuts.ts";
import { type Cut, Disk, imageAfter, type Request } from "./disk.ts";
import { syncSites, variableOf, withSwitch } from "./removed-syncs.ts";
import { Timeline } from "./timeline.ts";

const flush: Request = { kind: "flush" };
const write = (block: number, value: number, kind: "write" | "fua" = "write"): Request => ({
  kind,
  offset: block * 4096,
  bytes: Buffer.alloc(4096, value),
});

/** Returns the first byte of each of the first three blocks. */
function blocksAfter(requests: readonly Request[], cut: Cut): number[] {
  const disk = new Disk();
  disk.load(imageAfter(new Map(), requests, cut));
  return [0, 1, 2].map((block) => disk.read(block * 4096, 512)[0]!);
}

describe("a power cut of the recorded disk", () => {
  const requests = [write(0, 1), flush, write(0, 2), write(1, 3), write(2, 4, "fua"), flush];

  it("keeps only flushed writes and FUA writes", () => {
    assert.deepEqual(blocksAfter(requests, { position: 1 }), [0, 0, 0]);
    assert.deepEqual(blocksAfter(requests, { position: 4 }), [1, 0, 0]);
    assert.deepEqual(blocksAfter(requests, { position: 5 }), [1, 0, 4]);
    assert.deepEqual(blocksAfter(requests, { position: 6 }), [2, 3, 4]);
  });

  it("keeps any subset of the cached writes, depending on the seed", () => {
    const outcomes = new Set<string>();
    for (let seed = 0; seed < 50; seed++) outcomes.add(blocksAfter(requests, { position: 5, seed }).join());
    assert.deepEqual([...outcomes].sort(), ["1,0,4", "1,3,4", "2,0,4", "2,3,4"]);
  });
});

describe("the choice of cuts", () => {
  it("includes the only acknowledgement that no flush precedes", () => {
    const requests: Request[] = [];
    const acknowledgements = [];
    let unflushed = 0;
    for (let revision = 1; revision <= 1000; revision++) {
      requests.push(write(0, revision));
      if (revision === 617) unflushed = requests.length;
      else requests.push(flush);
      acknowledgements.push({ position: requests.length, revision, compactRevision: 0 });
    }

    const cuts = chooseCuts({ requests, acknowledgements, calls: [], phases: {} }, 1, new Random(1));
    assert.ok(cuts.some(({ position, seed }) => position === unflushed && seed === undefined));
  });
});

describe("the timeline", () => {
  it("gives each call the disk's requests between its start and its end", () => {
    const disk = new Disk();
    const timeline = new Timeline(disk);
    timeline.addTrace("7 fsync(3</data/a>");
    disk.perform(flush);
    timeline.addTrace(' <unfinished ...>\n8 unlink("/data/b") = 0\n8 unlink("/data/c") = -1 ENOENT\n');
    disk.perform(flush);
    timeline.addTrace("7 <... fsync resumed>) = 0\n8 fsync(4</tmp/d>) = 0\n");

    assert.deepEqual(timeline.calls, [
      { text: 'unlink("/data/b"', from: 1, to: 1 },
      { text: "fsync(3</data/a>", from: 0, to: 2 },
    ]);
  });
});

describe("the list of syncs", () => {
  it("matches the sources", () => {
    for (const site of syncSites) {
      const text = readFileSync(join(repository, "src", site.file), "utf8").replaceAll("\r\n", "\n");
      assert.ok(withSwitch(text, site).includes(`process.env.${variableOf(site.name)} ?`));
    }
  });
});

import assert from "node:assert/strict";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { configFromObject } from "../config/from-object.ts";
import { silentLogger } from "../lib/testing/silent-logger.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { DirInUseError } from "../runtime/files/dir-lock.ts";
import { memberDirOf, type Operation, stagingDirOf, storesDirOf } from "./layout.ts";
import { openData } from "./open-data.ts";
import { lockStagingDir, stageMember } from "./staging.ts";

const root = realpathSync(mkdtempSync(join(tmpdir(), "etclite-staging-")));
after(() => rmSync(root, { recursive: true, force: true }));

async function startAndStop(dataDir: string): Promise<void> {
  const data = await openData(configFromObject({ dataDir }), silentLogger);
  await data.close();
}

/** Publishes a member that has only the file `restored`. */
const restore = (dataDir: string, operation: Operation): Promise<void> =>
  stageMember({ dataDir, walDir: undefined, replaces: true }, operation, async ({ store, prepareWal }) => {
    writeFileSync(join(store, "..", "restored"), "");
    await prepareWal();
  });

const isRestored = (dataDir: string): boolean => existsSync(join(storesDirOf(dataDir), "restored"));

type Rename = typeof nodeDisk.rename;

/** Runs `action` with `replacement` in the place of every rename. */
async function withRename(replacement: Rename, action: () => Promise<void>): Promise<void> {
  const { rename } = nodeDisk;
  Object.assign(nodeDisk, { rename: replacement });
  await action().finally(() => Object.assign(nodeDisk, { rename }));
}

function openFilesBelow(dir: string): string[] {
  const targetOf = (descriptor: string) => {
    try {
      return readlinkSync(`/proc/self/fd/${descriptor}`);
    } catch {
      return ""; // the descriptor of the listing itself
    }
  };
  return readdirSync("/proc/self/fd")
    .map(targetOf)
    .filter((path) => path.startsWith(`${dir}/`));
}

const { rename } = nodeDisk;

for (const operation of ["restore", "automatic restore", "import"] as const) {
  describe(`the ${operation}`, () => {
    const skip = process.platform !== "linux" && "needs /proc";

    it("renames no directory that contains an open file", { skip }, async () => {
      const dataDir = join(root, `share ${operation}`);
      await startAndStop(dataDir);

      const renameAsOnShare: Rename = async (from, to) => {
        assert.deepEqual(openFilesBelow(from), []);
        await rename(from, to);
      };
      await withRename(renameAsOnShare, () => restore(dataDir, operation));
      assert.ok(isRestored(dataDir));
      assert.equal(existsSync(stagingDirOf(dataDir, operation)), false);
    });

    it("excludes a second run and a server while it publishes", async () => {
      const dataDir = join(root, `contested ${operation}`);
      let isContested = false;

      const renameWithRivals: Rename = async (from, to) => {
        if (to !== memberDirOf(dataDir)) return rename(from, to);

        await assert.rejects(lockStagingDir(dataDir, operation), DirInUseError);
        await rename(from, to);
        await assert.rejects(startAndStop(dataDir), /is incomplete|is in use/);
        isContested = true;
      };
      await withRename(renameWithRivals, () => restore(dataDir, operation));
      assert.ok(isContested && isRestored(dataDir));
      await startAndStop(dataDir);
    });
  });
}

describe("the staging directory of an interrupted restore", () => {
  it("blocks a start on the data that it was to replace", async () => {
    const dataDir = join(root, "old data");
    await startAndStop(dataDir);
    mkdirSync(stagingDirOf(dataDir, "restore"));

    await assert.rejects(startAndStop(dataDir), /is incomplete/);
  });

  it("blocks a start while it holds unpublished output", async () => {
    const dataDir = join(root, "unpublished");
    await restore(dataDir, "restore");
    mkdirSync(memberDirOf(stagingDirOf(dataDir, "restore")), { recursive: true });

    await assert.rejects(startAndStop(dataDir), /is incomplete/);
  });
});

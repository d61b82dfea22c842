import assert from "node:assert/strict";
import {
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { describe, it } from "node:test";
import { extractSync } from "tar";
import packageJson from "../../package.json" with { type: "json" };
import { writeTarGz } from "../../scripts/release/archive.ts";
import { copyDocumentation, shippedDirs } from "../../scripts/release/documentation.ts";
import { notesOf } from "../../scripts/release/finish.ts";
import { binaryLayer, binaryLinks } from "../../scripts/release/image.ts";
import { nativeBuild } from "../../scripts/release/native.ts";
import { releaseNotes } from "../../scripts/release/notes.ts";
import { sha256 } from "../../scripts/release/sums.ts";
import { file, readTar, writeTar } from "../../scripts/release/tar.ts";
import { archivesOf, chosenTargets } from "../../scripts/release/targets.ts";
import { linksWithoutFile } from "../framework/markdown-links.ts";
import { repository } from "../framework/paths.ts";

const version = "Git SHA: 123456789\nGo OS/Arch: linux/arm64\netclite Build: aot\n";

/**
 * Passes a builder's files to the release of commit 123456789abc. The file `replaced` changes after it was
 * recorded.
 */
function accept(versionOutput: string, replaced?: string): void {
  const dir = mkdtempSync(join(tmpdir(), "etclite-native-"));
  const path = (name: string) => join(dir, "linux-arm64", name);
  try {
    mkdirSync(path(""));
    const names = ["etcd", "meta.json"];
    for (const name of names) writeFileSync(path(name), name);
    const sums = names.map((name) => `${sha256(path(name))}  ${name}\n`);
    writeFileSync(path("build.txt"), versionOutput + sums.join(""));
    if (replaced !== undefined) writeFileSync(path(replaced), "other");
    assert.equal(nativeBuild(dir, "linux-arm64", "123456789abc").binary, path("etcd"));
  } finally {
    rmSync(dir, { recursive: true });
  }
}

describe("a release", () => {
  it("accepts only the AOT build of its commit and platform from a builder", () => {
    accept(version);
    assert.throws(() => accept(version.replace("123", "321")), /built from 321456789/);
    assert.throws(() => accept(version.replace("123456789", "")), /an unknown commit/);
    assert.throws(() => accept(version.replace("arm64", "amd64")), /lacks "Go OS/);
    assert.throws(() => accept(version.replace("aot", "jit")), /lacks "etclite Build/);
  });

  it("rejects a file that differs from the tested one", () => {
    assert.throws(() => accept(version, "etcd"), /lacks "\w+ {2}etcd"/);
    assert.throws(() => accept(version, "meta.json"), /lacks "\w+ {2}meta.json"/);
  });

  it("is usable by all users even if it was built with umask 077", async () => {
    const dir = mkdtempSync(join(tmpdir(), "etclite-modes-"));
    try {
      mkdirSync(join(dir, "top"), { mode: 0o700 });
      writeFileSync(join(dir, "top", "LICENSE"), "text", { mode: 0o600 });
      writeFileSync(join(dir, "top", "etcd"), "code", { mode: 0o700 });
      await writeTarGz(join(dir, "top.tar.gz"), dir, "top", new Date(0));
      const entries = await readTar(readFileSync(join(dir, "top.tar.gz")));
      assert.deepEqual(
        [...entries.values()].map(({ path, mode }) => `${path} ${mode.toString(8)}`),
        ["top 755", "top/LICENSE 644", "top/etcd 755"],
      );
    } finally {
      rmSync(dir, { recursive: true });
    }
  });

  it("has every file that its documents link to", () => {
    const dir = mkdtempSync(join(tmpdir(), "etclite-documents-"));
    try {
      const entries = shippedDirs.flatMap((name) =>
        readdirSync(join(repository, name), { recursive: true, withFileTypes: true }),
      );
      const files = entries
        .filter((entry) => entry.isFile())
        .map(({ parentPath, name }) => relative(repository, join(parentPath, name)).replaceAll("\\", "/"));
      copyDocumentation(dir, files);

      assert.ok(existsSync(join(dir, "docs/operations/installation.md")));
      assert.deepEqual(linksWithoutFile(dir), []);
    } finally {
      rmSync(dir, { recursive: true });
    }
  });

  it("states in its notes that it is only a candidate", () => {
    assert.match(notesOf(packageJson.version, undefined, [], true), /candidate, not a release/);
    assert.doesNotMatch(notesOf(packageJson.version, undefined, []), /not a release/);
  });

  it("has the status and the changes of its own version in its notes", () => {
    const notes = releaseNotes({
      version: "0.2.0",
      changelog: "# Changelog\n\n## 0.2.0 (unreleased)\n\n- New.\n\n## 0.1.0 (2030-01-01)\n\n- Old.\n",
      upgrading: "| 0.2.0 | 0.1 | 3.7 | 0.1 |",
      key: undefined,
      archives: [],
      isCandidate: false,
    });
    assert.match(notes, /^# etclite 0\.2\.0 \(unreleased\)\n[\s\S]*\n- New\.\n$/);
  });

  it("has a JIT archive beside each AOT archive, and lists both in its notes", () => {
    const targets = chosenTargets(["linux-amd64", "darwin-arm64"]);
    const archives = targets.flatMap((target) => archivesOf(target, target.name === "linux-amd64"));
    assert.deepEqual(notesOf(packageJson.version, undefined, archives).match(/^\| `.*(?:AOT|JIT) \|$/gm), [
      "| `linux-amd64` | AOT |",
      "| `linux-amd64-jit` | JIT |",
      "| `darwin-arm64` | JIT |",
    ]);
  });
});

it("the image has the binary under each name, so that one name can be copied out", () => {
  const dir = mkdtempSync(join(tmpdir(), "etclite-layer-"));
  try {
    const names = ["etcd", "LICENSE", "THIRD-PARTY-LICENSES.txt", "sbom.cdx.json"];
    const layer = binaryLayer(new Map(names.map((name) => [name, file(name, name, 0o755)])));
    writeFileSync(join(dir, "layer.tar"), writeTar(layer, new Date(0)));
    extractSync({ file: join(dir, "layer.tar"), cwd: dir, strict: true });

    const inodeOf = (name: string) => lstatSync(join(dir, "usr/local/bin", name)).ino;
    for (const name of binaryLinks) assert.equal(inodeOf(name), inodeOf("etcd"), name);
  } finally {
    rmSync(dir, { recursive: true });
  }
});

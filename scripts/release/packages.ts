/** Builds container images and Debian packages from the release archives. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { buildDeb } from "./deb.ts";
import { buildImage, type Image, writeImages } from "./image.ts";
import type { Architecture } from "./libc.ts";
import { type Entry, readTar } from "./tar.ts";
import type { Version } from "./version.ts";

const architectures: readonly Architecture[] = ["amd64", "arm64"];

/** Builds them in `dir` for each architecture whose archive is there, and returns the file names. */
export async function buildPackages(dir: string, version: Version): Promise<string[]> {
  const images: Image[] = [];
  const packages: string[] = [];
  for (const architecture of architectures) {
    const name = `etclite-v${version.name}-linux-${architecture}`;
    const archive = join(dir, `${name}.tar.gz`);
    if (!existsSync(archive)) continue;
    images.push(await buildImage(version, architecture, await unpack(archive, name)));
    const deb = `etclite_${version.name}_${architecture}.deb`;
    buildDeb(version, architecture, archive, join(dir, deb));
    packages.push(deb);
  }
  return [...packages, ...writeImages(dir, version, images)];
}

/** Returns an archive's entries, keyed by path relative to its top-level directory. */
async function unpack(archive: string, dir: string): Promise<Map<string, Entry>> {
  const entries = await readTar(readFileSync(archive));
  const inside = [...entries.values()].map((entry) => ({
    ...entry,
    path: entry.path.slice(dir.length + 1),
  }));
  return new Map(inside.map((entry) => [entry.path, entry]));
}

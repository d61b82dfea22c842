/** Builds the images that the container suites load, without an engine or a registry. */
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { buildImage, writeImages } from "../../../scripts/release/image.ts";
import { type Architecture, libc } from "../../../scripts/release/libc.ts";
import { type Entry, file, writeTar } from "../../../scripts/release/tar.ts";
import { currentVersion } from "../../../scripts/release/version.ts";
import { architecture } from "../release-suite.ts";
import { releasedBuild } from "../released.ts";

export interface Image {
  /** The repository and the tag. */
  readonly name: string;
  /** The path of a file that Docker, Podman and containerd can load. */
  readonly archive: string;
}

export const imageOption = { image: { type: "string" } } as const;
export const imageHelp =
  "  --image PATH    a release's image for this architecture (default: one built from the binary)";

/** Returns the image in the archive `given`, or else builds one from `binary` as a release does. */
export async function etcliteImage(binary: string, dir: string, given: string | undefined): Promise<Image> {
  const version = currentVersion();
  const name = `etclite:${version.name}`;
  if (given !== undefined) return { name, archive: resolve(given) };

  const documents = ["LICENSE", "THIRD-PARTY-LICENSES.txt", "sbom.cdx.json"].map((path) => file(path, ""));
  const entries = [file("etcd", readFileSync(binary), 0o755), ...documents];
  const unpacked = new Map(entries.map((entry) => [entry.path, entry]));
  const [archive] = writeImages(dir, version, [
    await buildImage(version, architecture as Architecture, unpacked),
  ]);
  return { name, archive: join(dir, archive!) };
}

export interface ImageContents {
  /** Added to the C library. */
  readonly entries: readonly Entry[];
  /** The `config` object of the OCI image specification. */
  readonly config: object;
}

/** Writes an image of one layer into `dir`. */
export async function plainImage(
  name: string,
  dir: string,
  { entries, config }: ImageContents,
): Promise<Image> {
  const date = new Date(0);
  const layer = writeTar([...(await libc(architecture as Architecture)), ...entries], date);
  const rootfs = { type: "layers", diff_ids: [`sha256:${createHash("sha256").update(layer).digest("hex")}`] };

  const files = [
    file("layer.tar", layer),
    file("config.json", JSON.stringify({ architecture, os: "linux", config, rootfs })),
    file(
      "manifest.json",
      JSON.stringify([{ RepoTags: [name], Config: "config.json", Layers: ["layer.tar"] }]),
    ),
  ];
  const archive = join(dir, `${name.replace(":", "-")}.tar`);
  writeFileSync(archive, writeTar(files, date));
  return { name, archive };
}

/** Writes an image of 0.5.0, the last version that does not start on the snapshot of a stopped member. */
export async function releasedImage(dir: string): Promise<Image> {
  const binary = readFileSync((await releasedBuild("0.5.0")).binary);
  return plainImage("etclite:released", dir, {
    entries: ["etcd", "etcdctl"].map((name) => file(`usr/local/bin/${name}`, binary, 0o755)),
    config: { User: "0", Env: ["PATH=/usr/local/bin"], Cmd: ["/usr/local/bin/etcd"] },
  });
}

/** Writes an image whose only process sleeps. It can hold the namespaces of a Pod. */
export function sandboxImage(dir: string): Promise<Image> {
  return plainImage("sandbox:test", dir, {
    entries: [file("sleep", readFileSync("/bin/sleep"), 0o755)],
    config: { User: "65535", Cmd: ["/sleep", "infinity"] },
  });
}

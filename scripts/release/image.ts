/**
 * Builds container images without a container engine: a layer with the C library, a layer with the binary,
 * and the JSON metadata (https://github.com/opencontainers/image-spec). The output is a multi-architecture
 * tar file and one tar file per architecture; `docker load` accepts the latter.
 *
 * The image replaces etcd's by its name alone, so it has the same binary paths, users and settings.
 * deploy/Dockerfile repeats them, and test/release/dockerfile.test.ts compares the two.
 */
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { rootCertificates } from "node:tls";
import { gzipSync } from "node:zlib";
import { type Architecture, libc } from "./libc.ts";
import { dir, type Entry, file, hardLink, writeTar } from "./tar.ts";
import type { Version } from "./version.ts";

const ociType = (name: string): string => `application/vnd.oci.image.${name}`;
/** The users of etcd's base image, which `--user` can select by name. Any numeric ID works too. */
const users = { root: 0, nonroot: 65532, nobody: 65534 };

/**
 * Data directories commonly used with etcd's image. A new volume inherits their mode, so `--user` can select
 * any user.
 */
export const dataDirs = ["var/lib/etcd", "var/etcd", "etcd", "etcd-data", "data"];

/**
 * The other names of /usr/local/bin/etcd. They are hard links, because `docker cp` would copy a symbolic link
 * without its target.
 */
export const binaryLinks = ["etclite", "etcdctl", "etcdutl"];

/**
 * As in etcd's image, and for these reasons:
 * - The user is root, because root owns the directories that an engine creates and the volumes that etcd
 *   wrote.
 * - There is no health check. None suits every TLS and authentication setting, and Swarm publishes a member's
 *   name only once it is healthy.
 * - There is no volume. An anonymous one would hide a mount of a parent directory, and outlive a container
 *   that Compose recreates.
 * - There are no ETCD_* variables and no flags, because the server rejects a setting that is given both ways.
 */
export const settings = {
  User: "0",
  ExposedPorts: { "2379/tcp": {}, "2380/tcp": {} },
  Env: ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"],
  Cmd: ["/usr/local/bin/etcd"],
  WorkingDir: "/var/lib/etcd",
  Labels: {
    "org.opencontainers.image.title": "etclite",
    "org.opencontainers.image.description": "A drop-in etcd v3",
    "org.opencontainers.image.licenses": "Apache-2.0",
  },
};

/** An OCI content descriptor, by which one part of an image references another. */
interface Descriptor {
  readonly mediaType: string;
  readonly digest: string;
  readonly size: number;
}

/** An image for one architecture, with its blobs keyed by digest. */
export interface Image {
  readonly architecture: Architecture;
  readonly manifest: Descriptor;
  readonly config: Descriptor;
  readonly layers: readonly Descriptor[];
  readonly blobs: ReadonlyMap<string, Buffer>;
}

class Blobs extends Map<string, Buffer> {
  add(mediaType: string, content: Buffer | object): Descriptor {
    const bytes = Buffer.isBuffer(content) ? content : Buffer.from(JSON.stringify(content));
    const digest = digestOf(bytes);
    this.set(digest, bytes);
    return { mediaType, digest, size: bytes.length };
  }
}

const digestOf = (bytes: Uint8Array): string => `sha256:${createHash("sha256").update(bytes).digest("hex")}`;

/** `unpacked` holds the contents of the release archive for this architecture. */
export async function buildImage(
  version: Version,
  architecture: Architecture,
  unpacked: ReadonlyMap<string, Entry>,
): Promise<Image> {
  const tars = [[...(await libc(architecture)), ...system()], binaryLayer(unpacked)].map((entries) =>
    writeTar(entries, version.date),
  );
  const blobs = new Blobs();
  const layers = tars.map((tar) => blobs.add(ociType("layer.v1.tar+gzip"), gzipSync(tar, { level: 9 })));
  const config = blobs.add(ociType("config.v1+json"), {
    created: version.date.toISOString(),
    architecture,
    os: "linux",
    config: { ...settings, Labels: { ...settings.Labels, ...versionLabels(version) } },
    rootfs: { type: "layers", diff_ids: tars.map(digestOf) },
    history: ["the C library of Debian 13", `etclite ${version.name}`].map((comment) => ({
      created: version.date.toISOString(),
      comment,
    })),
  });
  const manifest = blobs.add(ociType("manifest.v1+json"), {
    schemaVersion: 2,
    mediaType: ociType("manifest.v1+json"),
    config,
    layers,
  });
  return { architecture, manifest, config, layers, blobs };
}

/**
 * The minimal system files: users and groups, name resolution settings, the public CAs, the OS release and
 * /tmp.
 */
function system(): Entry[] {
  const accounts = Object.entries(users);
  return [
    file("etc/passwd", accounts.map(([name, id]) => `${name}:x:${id}:${id}::/:/sbin/nologin\n`).join("")),
    file("etc/group", accounts.map(([name, id]) => `${name}:x:${id}:\n`).join("")),
    file("etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n"),
    file("etc/ssl/certs/ca-certificates.crt", `${rootCertificates.join("\n")}\n`),
    file("etc/os-release", 'NAME="Debian GNU/Linux"\nID=debian\nVERSION_ID="13"\n'),
    dir("tmp", 0o1777),
  ];
}

export function binaryLayer(unpacked: ReadonlyMap<string, Entry>): Entry[] {
  const documents = ["LICENSE", "THIRD-PARTY-LICENSES.txt", "sbom.cdx.json"];
  const from = (name: string, path: string): Entry => {
    const entry = unpacked.get(name);
    if (entry === undefined) throw new Error(`the release archive is missing ${name}`);
    return { ...entry, path };
  };
  const binary = from("etcd", "usr/local/bin/etcd");
  return [
    binary,
    ...binaryLinks.map((name) => hardLink(`usr/local/bin/${name}`, binary)),
    ...documents.map((name) => from(name, `usr/share/doc/etclite/${name}`)),
    ...dataDirs.map((path) => dir(path, 0o1777)),
  ];
}

const versionLabels = ({ name, commit }: Version): Record<string, string> => ({
  "org.opencontainers.image.version": name,
  "org.opencontainers.image.revision": commit,
});

/** Writes the image tar files to `into` and returns their names. */
export function writeImages(into: string, version: Version, images: readonly Image[]): string[] {
  const name = `etclite-v${version.name}-image`;
  const written = images.map((image) => {
    const path = `${name}-linux-${image.architecture}.tar`;
    const layout = writeLayout(version, image.manifest, image.blobs, [dockerManifest(version, image)]);
    writeFileSync(join(into, path), layout);
    return path;
  });
  if (images.length > 1) {
    const blobs = new Blobs(images.flatMap((image) => [...image.blobs]));
    const index = blobs.add(ociType("index.v1+json"), {
      schemaVersion: 2,
      mediaType: ociType("index.v1+json"),
      manifests: images.map(({ manifest, architecture }) => ({
        ...manifest,
        platform: { architecture, os: "linux" },
      })),
    });
    writeFileSync(join(into, `${name}.tar`), writeLayout(version, index, blobs));
    written.push(`${name}.tar`);
  }
  return written;
}

const blobPath = (digest: string): string => `blobs/${digest.replace(":", "/")}`;

function writeLayout(
  version: Version,
  top: Descriptor,
  blobs: ReadonlyMap<string, Buffer>,
  more: readonly Entry[] = [],
): Buffer {
  const annotations = {
    "io.containerd.image.name": `docker.io/library/etclite:${version.name}`,
    "org.opencontainers.image.ref.name": version.name,
  };
  const index = {
    schemaVersion: 2,
    mediaType: ociType("index.v1+json"),
    manifests: [{ ...top, annotations }],
  };
  const entries = [
    file("oci-layout", JSON.stringify({ imageLayoutVersion: "1.0.0" })),
    file("index.json", JSON.stringify(index)),
    ...[...blobs].map(([digest, bytes]) => file(blobPath(digest), bytes)),
    ...more,
  ];
  return writeTar(entries, version.date);
}

/** The manifest that `docker load` reads. It describes a single architecture. */
function dockerManifest(version: Version, { config, layers }: Image): Entry {
  const image = {
    Config: blobPath(config.digest),
    RepoTags: [`etclite:${version.name}`],
    Layers: layers.map(({ digest }) => blobPath(digest)),
  };
  return file("manifest.json", JSON.stringify([image]));
}

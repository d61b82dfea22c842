/**
 * Builds container images without a container engine: a layer with the C library, a layer with the binary,
 * and the JSON metadata (https://github.com/opencontainers/image-spec). The output is a multi-architecture
 * tar file and one tar file per architecture; `docker load` accepts the latter.
 *
 * The image is compatible with configurations written for etcd's: same binary path, no entry point, and data
 * in the working directory. deploy/Dockerfile repeats its layout and settings.
 */
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { type Architecture, libc } from "./libc.ts";
import { dir, type Entry, file, link, writeTar } from "./tar.ts";
import type { Version } from "./version.ts";

const ociType = (name: string): string => `application/vnd.oci.image.${name}`;
const home = "/var/lib/etcd";
/** The conventional non-root UID for minimal images. Any other UID works too. */
const user = 65532;
const second = 1e9;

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
    config: settings(version),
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

/** The minimal system files: users and groups, name resolution settings, the OS release and /tmp. */
function system(): Entry[] {
  return [
    file("etc/passwd", `root:x:0:0::/root:/sbin/nologin\netcd:x:${user}:${user}::${home}:/sbin/nologin\n`),
    file("etc/group", `root:x:0:\netcd:x:${user}:\n`),
    file("etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n"),
    file("etc/os-release", 'NAME="Debian GNU/Linux"\nID=debian\nVERSION_ID="13"\n'),
    dir("tmp", 0o1777),
  ];
}

function binaryLayer(unpacked: ReadonlyMap<string, Entry>): Entry[] {
  const documents = ["LICENSE", "THIRD-PARTY-LICENSES.txt", "sbom.cdx.json"];
  const from = (name: string, path: string): Entry => {
    const entry = unpacked.get(name);
    if (entry === undefined) throw new Error(`the release archive is missing ${name}`);
    return { ...entry, path };
  };
  return [
    from("etcd", "usr/local/bin/etcd"),
    ...["etclite", "etcdctl", "etcdutl"].map((name) => link(`usr/local/bin/${name}`, "etcd")),
    ...documents.map((name) => from(name, `usr/share/doc/etclite/${name}`)),
    // Data directories commonly used with etcd's image. A new volume inherits the mode, so any user can write
    // to it.
    ...["var/lib/etcd", "var/etcd", "etcd", "etcd-data", "data"].map((path) => dir(path, 0o1777)),
  ];
}

function settings(version: Version): object {
  return {
    User: `${user}:${user}`,
    ExposedPorts: { "2379/tcp": {}, "2380/tcp": {} },
    // No ETCD_* variables and no flags: etcd fails to start if a setting is given both ways, so any default
    // set here would break some user's command or environment.
    Env: ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"],
    Cmd: ["/usr/local/bin/etcd"],
    Volumes: { [home]: {} },
    WorkingDir: home,
    StopSignal: "SIGTERM",
    // The OCI specification reserves this field for Docker, which also honors it in OCI images.
    Healthcheck: {
      Test: ["CMD", "/usr/local/bin/etcdctl", "endpoint", "health"],
      Interval: 30 * second,
      Timeout: 10 * second,
      StartPeriod: 60 * second,
      Retries: 3,
    },
    Labels: {
      "org.opencontainers.image.title": "etclite",
      "org.opencontainers.image.description": "A drop-in etcd v3",
      "org.opencontainers.image.version": version.name,
      "org.opencontainers.image.revision": version.commit,
      "org.opencontainers.image.licenses": "Apache-2.0",
    },
  };
}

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

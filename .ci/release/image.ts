/**
 * Container images, written without a container engine: a layer with the C library, one with the program, and the JSON
 * that binds them (https://github.com/opencontainers/image-spec). All lies in tar files, for all processors together and
 * for each alone; `docker load` takes the latter.
 *
 * What people wrote for etcd's image goes on working: the program's path, no entry point, data in the working folder.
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
/** Not root, and the number that images of this kind use; any other works too. */
const user = 65532;
const second = 1e9;

/** How one part of an image names another. */
interface Descriptor {
  readonly mediaType: string;
  readonly digest: string;
  readonly size: number;
}

/** An image for one processor: its parts by their digests. */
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

/** `unpacked` is the archive of a release for this processor. */
export async function makeImage(
  version: Version,
  architecture: Architecture,
  unpacked: ReadonlyMap<string, Entry>,
): Promise<Image> {
  const tars = [[...(await libc(architecture)), ...system()], program(unpacked)].map((entries) =>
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

/** What a system without a shell still needs: names of users, where names of hosts are looked up, and a place for files. */
function system(): Entry[] {
  return [
    file("etc/passwd", `root:x:0:0::/root:/sbin/nologin\netcd:x:${user}:${user}::${home}:/sbin/nologin\n`),
    file("etc/group", `root:x:0:\netcd:x:${user}:\n`),
    file("etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n"),
    file("etc/os-release", 'NAME="Debian GNU/Linux"\nID=debian\nVERSION_ID="13"\n'),
    dir("tmp", 0o1777),
  ];
}

function program(unpacked: ReadonlyMap<string, Entry>): Entry[] {
  const documents = ["LICENSE", "THIRD-PARTY-LICENSES.txt", "sbom.cdx.json"];
  const from = (name: string, path: string): Entry => {
    const entry = unpacked.get(name);
    if (entry === undefined) throw new Error(`the archive for an image has no ${name}`);
    return { ...entry, path };
  };
  return [
    from("etcd", "usr/local/bin/etcd"),
    ...["etclite", "etcdctl", "etcdutl"].map((name) => link(`usr/local/bin/${name}`, "etcd")),
    ...documents.map((name) => from(name, `usr/share/doc/etclite/${name}`)),
    // Where people who use etcd's image put its data. A new volume takes over the mode, so any user can write there.
    ...["var/lib/etcd", "var/etcd", "etcd", "etcd-data", "data"].map((path) => dir(path, 0o1777)),
  ];
}

function settings(version: Version): object {
  return {
    User: `${user}:${user}`,
    ExposedPorts: { "2379/tcp": {}, "2380/tcp": {} },
    // No ETCD_* variables and no flags: etcd refuses to start when a setting comes both ways, so each that the image made
    // would break somebody's command or environment.
    Env: ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"],
    Cmd: ["/usr/local/bin/etcd"],
    Volumes: { [home]: {} },
    WorkingDir: home,
    StopSignal: "SIGTERM",
    // The specification leaves this name to Docker, which reads it in images of this kind too.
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

/** Writes the tar files into `into`; returns their names. */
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

/** What `docker load` reads; it is for one processor. */
function dockerManifest(version: Version, { config, layers }: Image): Entry {
  const image = {
    Config: blobPath(config.digest),
    RepoTags: [`etclite:${version.name}`],
    Layers: layers.map(({ digest }) => blobPath(digest)),
  };
  return file("manifest.json", JSON.stringify([image]));
}

/**
 * The root file system of the chart's containers: a release image, or the binary with the host's C library.
 */
import { existsSync, mkdirSync, readFileSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { mustExec } from "../../framework/exec.ts";

export interface Mount {
  readonly destination: string;
  readonly type: string;
  readonly source: string;
  readonly options: readonly string[];
}

export interface Image {
  readonly rootfs: string;
  readonly mounts: readonly Mount[];
  /** Entries of the form `NAME=value`. */
  readonly environment: readonly string[];
}

export const bind = (from: string, destination: string, access: "ro" | "rw" = "ro"): Mount => ({
  destination,
  type: "bind",
  source: realpathSync(from),
  options: ["rbind", access],
});

export function imageOfBinary(binary: string, dir: string): Image {
  const rootfs = join(dir, "rootfs");
  mkdirSync(rootfs, { recursive: true });
  const system = ["/lib", "/lib64", "/usr/lib"].filter((path) => existsSync(path));
  return {
    rootfs,
    mounts: [
      ...system.map((path) => bind(path, path)),
      ...["etcd", "etcdctl", "etcdutl"].map((name) => bind(binary, `/usr/local/bin/${name}`)),
    ],
    environment: ["PATH=/usr/local/bin"],
  };
}

/** `archive` is a release's OCI image for the host's architecture. */
export async function imageOfRelease(archive: string, dir: string): Promise<Image> {
  const layout = join(dir, "image");
  const bundle = join(dir, "unpacked");
  await mustExec("skopeo", ["copy", `oci-archive:${archive}`, `oci:${layout}:latest`]);
  await mustExec("umoci", ["unpack", "--image", `${layout}:latest`, bundle]);
  const config = JSON.parse(readFileSync(join(bundle, "config.json"), "utf8"));
  return { rootfs: join(bundle, "rootfs"), mounts: [], environment: config.process.env };
}

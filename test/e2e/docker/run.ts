/**
 * `npm run suite -- docker`: runs the same scenarios on an image of etcd and on etclite's, under real
 * engines; see DESIGN.md.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { dir as directory, file } from "../../../scripts/release/tar.ts";
import { requireRootAnd, runOnHost } from "../../framework/containers/host.ts";
import {
  etcliteImage,
  type Image,
  imageHelp,
  imageOption,
  plainImage,
  releasedImage,
} from "../../framework/containers/images.ts";
import { fetchBinary, fetchPackage, node } from "../../framework/runtimes.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { etcdDir } from "../../framework/tools.ts";
import { hasComposePlugin } from "./compose.ts";
import type { Setup } from "./scenario.ts";

const { options, binary, dir } = setUpSuite(
  "docker",
  { ...imageOption, only: { type: "string", default: "" } },
  `${imageHelp}\n  --only REGEX    the checks that match; each starts with "etcd" or "etclite"`,
);
requireRootAnd({
  docker: "docker.io",
  dockerd: "docker.io",
  ...(!hasComposePlugin && { "docker-compose": "docker-compose" }),
  podman: "podman",
  jq: "jq",
});

const etcd = await etcdDir();
const testcontainers = { name: "@testcontainers/etcd", version: "12.1.0", command: "testcontainers-etcd" };
const setup: Setup = {
  dir,
  filter: options.only,
  images: { etcd: await etcdImage(), etclite: await etcliteImage(binary, dir, options.image) },
  releasedImage: await releasedImage(dir),
  etcdctl: join(etcd, "etcdctl"),
  node: await fetchBinary(node),
  testcontainersProject: await fetchPackage(testcontainers),
};
process.exit(await runOnHost(join(import.meta.dirname, "scenarios-child.ts"), setup));

/** Has the layout and the settings of the Dockerfile in etcd's repository. */
function etcdImage(): Promise<Image> {
  const binaries = ["etcd", "etcdctl", "etcdutl"].map((name) =>
    file(`usr/local/bin/${name}`, readFileSync(join(etcd, name)), 0o755),
  );
  return plainImage("etcd:test", dir, {
    entries: [...binaries, directory("var/etcd"), directory("var/lib/etcd"), directory("tmp", 0o1777)],
    config: {
      User: "0",
      Env: ["PATH=/usr/local/bin"],
      WorkingDir: "/var/lib/etcd",
      ExposedPorts: { "2379/tcp": {}, "2380/tcp": {} },
      Cmd: ["/usr/local/bin/etcd"],
    },
  });
}

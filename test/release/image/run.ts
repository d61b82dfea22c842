/**
 * `npm run suite -- image`: pushes a release's container image to a registry, and pulls it by digest. The
 * `docker` and `kubelet` suites run the image.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { mustExec } from "../../framework/exec.ts";
import { architecture, setUpReleaseSuite } from "../../framework/release-suite.ts";
import { Report } from "../../framework/report.ts";
import { startRegistry } from "./registry.ts";

const ownSuffix = `-image-linux-${architecture}.tar`;
const { file, dir } = setUpReleaseSuite("image", {
  suffixes: ["-image.tar", ownSuffix],
  commands: ["skopeo", "docker-registry"],
});
const report = new Report({ prefix: "image" });
const registry = await startRegistry(dir);
const pulled = `oci:${join(dir, "pulled")}:latest`;

await report.check("is pushed to a registry and pulled by its digest", async () => {
  const name = `docker://${registry}/etclite`;
  const digestFile = join(dir, "digest");
  const push = ["copy", "--all", "--dest-tls-verify=false", "--digestfile", digestFile];
  await mustExec("skopeo", [...push, `oci-archive:${file}`, `${name}:latest`]);

  const digest = readFileSync(digestFile, "utf8").trim();
  await mustExec("skopeo", ["copy", "--src-tls-verify=false", `${name}@${digest}`, pulled]);
});

// The configuration lists the digests of the layers.
await report.check("is the same as the one that `docker load` reads", async () => {
  const configOf = async (image: string) =>
    JSON.parse((await mustExec("skopeo", ["inspect", "--config", image])).stdout);
  const loadable = `docker-archive:${file.replace(/-image\.tar$/, ownSuffix)}`;
  assert.deepEqual(await configOf(pulled), await configOf(loadable));
});

report.finish();
process.exit();

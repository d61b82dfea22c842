/**
 * `npm run suite -- image`: pushes a release's container image to a registry, pulls it by digest, and runs it
 * with a read-only root file system.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { mustExec } from "../../framework/exec.ts";
import { architecture, setUpReleaseSuite } from "../../framework/release-suite.ts";
import { Report } from "../../framework/report.ts";
import { Bundle, type Container, type ContainerOptions } from "./container.ts";
import { startRegistry } from "./registry.ts";

const { file, dir } = setUpReleaseSuite("image", {
  suffixes: ["-image.tar", `-image-linux-${architecture}.tar`],
  commands: ["runc", "umoci", "skopeo", "docker-registry"],
});
const report = new Report({ prefix: "image" });
const registry = await startRegistry(dir);
const pulled = join(dir, "pulled");
const etcdctl = "/usr/local/bin/etcdctl";
let healthCheck: string[] = [];

await report.check("is pushed to a registry and pulled by its digest", async () => {
  const name = `docker://${registry}/etclite`;
  const digestFile = join(dir, "digest");
  const push = ["copy", "--all", "--dest-tls-verify=false", "--digestfile", digestFile];
  await mustExec("skopeo", [...push, `oci-archive:${file}`, `${name}:latest`]);
  const digest = (await mustExec("cat", [digestFile])).stdout.trim();
  await mustExec("skopeo", ["copy", "--src-tls-verify=false", `${name}@${digest}`, `oci:${pulled}:latest`]);
});
await report.check("declares a health check", async () => {
  const { stdout } = await mustExec("skopeo", ["inspect", "--raw", "--config", `oci:${pulled}:latest`]);
  const [kind, ...args] = JSON.parse(stdout).config.Healthcheck.Test as string[];
  assert.equal(kind, "CMD");
  healthCheck = args;
});
const bundle = await Bundle.unpack(`${pulled}:latest`, join(dir, "bundle"));

/** Runs a container for the duration of `body`, then stops it with SIGTERM as container engines do. */
async function inContainer(options: ContainerOptions, body: (container: Container) => Promise<void>) {
  const container = await bundle.run(options);
  try {
    await container.waitForSuccess(healthCheck);
    await body(container);
    const { status, stdout, stderr } = await container.stop("TERM");
    assert.equal(status, 0, `exited with status ${status}\n${stdout}${stderr}`);
  } finally {
    await container.remove();
  }
}

async function assertOutput(container: Container, args: readonly string[], expected: string): Promise<void> {
  const { stdout, stderr } = await container.exec(args);
  assert.equal(stdout, expected, stderr);
}

const home = "/var/lib/etcd";
await report.check("serves with the default configuration as a non-root user", () =>
  inContainer({ mounts: [home] }, (container) => assertOutput(container, [etcdctl, "put", "a", "1"], "OK\n")),
);
await report.check("stores its data in the volume", () =>
  inContainer({ mounts: [home] }, (container) => assertOutput(container, [etcdctl, "get", "a"], "a\n1\n")),
);
await report.check("accepts a command written for etcd's image and runs as any user", async () => {
  const url = (port: number) => `http://127.0.0.1:${port}`;
  const command = [
    ...["/usr/local/bin/etcd", "--name", "s1", "--data-dir", "/etcd-data"],
    ...["--listen-client-urls", "http://0.0.0.0:2379", "--advertise-client-urls", url(2379)],
    ...["--listen-peer-urls", "http://0.0.0.0:2380", "--initial-advertise-peer-urls", url(2380)],
    ...[
      "--initial-cluster",
      `s1=${url(2380)}`,
      "--initial-cluster-token",
      "tkn",
      "--initial-cluster-state",
      "new",
    ],
  ];
  await inContainer({ command, user: 12_345, mounts: ["/etcd-data"] }, async (container) => {
    await assertOutput(container, ["etcdctl", "put", "b", "2"], "OK\n");
    const { stdout } = await container.exec(["etcdutl", "version"]);
    assert.match(stdout, /^etcdutl version: 3\./);
  });
});
await report.check("can be configured through environment variables only", async () => {
  const environment = {
    ETCD_LISTEN_CLIENT_URLS: "http://0.0.0.0:2379",
    ETCD_ADVERTISE_CLIENT_URLS: "http://etcd:2379",
  };
  await inContainer({ environment, mounts: [home] }, async (container) => {
    const { stdout } = await container.exec([etcdctl, "member", "list"]);
    assert.match(stdout, /http:\/\/etcd:2379/);
  });
});
await report.check("the health check fails when nothing listens on the default port", async () => {
  const command = [
    "etcd",
    "--listen-client-urls=http://127.0.0.1:4001",
    "--advertise-client-urls=http://127.0.0.1:4001",
  ];
  const container = await bundle.run({ command, mounts: [home] });
  try {
    await container.waitForSuccess([etcdctl, "--endpoints=127.0.0.1:4001", "endpoint", "health"]);
    assert.notEqual((await container.exec(healthCheck)).status, 0);
  } finally {
    await container.remove();
  }
});

report.finish();
process.exit();

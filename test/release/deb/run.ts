/**
 * `npm run suite -- deb`: installs the Debian package of a release in a fresh Debian, starts the server as its unit would,
 * reinstalls it, executes the disaster recovery runbook, and removes and purges the package.
 */
import assert from "node:assert/strict";
import { copyFileSync, existsSync, lstatSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Debian } from "../../framework/debian.ts";
import { freePort } from "../../framework/ports.ts";
import { architecture, setUpReleaseSuite } from "../../framework/release-suite.ts";
import { Report } from "../../framework/report.ts";
import { checkRunbook } from "./runbook.ts";

const { file, dir } = setUpReleaseSuite("deb", {
  suffixes: [`_${architecture}.deb`],
  commands: ["debootstrap"],
});
const report = new Report({ prefix: "deb" });
const debian = await Debian.create(join(dir, "root"));
const inside = (path: string): string => join(debian.root, path);
const settings = inside("etc/etclite/etclite.yml");
const [clientPort, peerPort] = [await freePort(), await freePort()];
const endpoint = `--endpoints=127.0.0.1:${clientPort}`;
copyFileSync(file, inside("etclite.deb"));
const install = ["dpkg", "--install", "/etclite.deb"];

/** Runs the server with the systemd unit's user and command for the duration of `body`. */
async function whileServing(body: () => Promise<void>): Promise<void> {
  const unit = readFileSync(inside("usr/lib/systemd/system/etclite.service"), "utf8");
  const setting = (name: string) => new RegExp(`^${name}=(.*)$`, "m").exec(unit)?.[1] ?? assert.fail(name);
  const state = setting("WorkingDirectory").replace(/^-/, "");
  await debian.must(["install", "-d", "-m", "700", "-o", setting("User"), state]);
  const user = ["setpriv", `--reuid=${setting("User")}`, `--regid=${setting("User")}`, "--init-groups"];
  const service = debian.start([...user, ...setting("ExecStart").split(" ")]);
  try {
    await eventually("the server is healthy", async () => {
      if (service.exitCode !== null) throw new Error(`the server exited with status ${service.exitCode}`);
      return (await debian.run(["etcdctl", endpoint, "endpoint", "health"])).status === 0;
    });
    await body();
  } finally {
    await debian.stop(service);
  }
  assert.equal(service.exitCode, 0);
}

await report.check("installs on a fresh Debian system", async () => {
  await debian.must(install);
  assert.equal(await debian.must(["dpkg", "--verify", "etclite"]), "");
  assert.match(await debian.must(["etclite", "--version"]), /^etclite Version: /m);
});
await report.check(
  "has no configuration that `init` would have to overwrite, and lists the checksum of its binary",
  async () => {
    const info = (name: string) => debian.must(["dpkg-deb", "--info", "/etclite.deb", name]);
    assert.equal(await debian.must(["ls", "/etc/etclite"]), "");
    assert.match(await info("md5sums"), /^[0-9a-f]{32} {2}(\.\/)?usr\/bin\/etclite$/m);
  },
);
await report.check("the service is enabled at boot", () => {
  const wants = "etc/systemd/system/multi-user.target.wants/etclite.service";
  assert.ok(lstatSync(inside(wants)).isSymbolicLink());
});
await report.check("the service runs as a dedicated user", async () => {
  // The default ports may be in use on this host.
  const peer = `http://localhost:${peerPort}`;
  const ports = `listen-peer-urls: ${peer}\ninitial-advertise-peer-urls: ${peer}\n`;
  writeFileSync(
    settings,
    readFileSync(inside("usr/share/etclite/etclite.yml"), "utf8").replaceAll("2379", `${clientPort}`) + ports,
  );
  await whileServing(async () => {
    await debian.must(["etcdctl", endpoint, "put", "a", "1"]);
  });
  assert.equal((await debian.must(["stat", "-c", "%U", "/var/lib/etclite/data"])).trim(), "etclite");
});
await report.check("reinstalling keeps the configuration and data", async () => {
  const before = readFileSync(settings, "utf8");
  await debian.must(install);
  assert.equal(readFileSync(settings, "utf8"), before);
  await whileServing(async () => {
    assert.equal(await debian.must(["etcdctl", endpoint, "get", "a"]), "a\n1\n");
  });
});
await checkRunbook(debian, report, `127.0.0.1:${clientPort}`);
await report.check("removal deletes the binary but keeps the configuration and data", async () => {
  await debian.must(["dpkg", "--remove", "etclite"]);
  assert.ok(!existsSync(inside("usr/bin/etclite")));
  assert.ok(existsSync(settings));
});
await report.check("purging leaves only the configuration and the data", async () => {
  await debian.must(["dpkg", "--purge", "etclite"]);
  const found = await debian.must(["find", "/etc", "/usr", "/var/lib/systemd", "-name", "*etclite*"]);
  assert.equal(found, "/etc/etclite\n/etc/etclite/etclite.yml\n");
  assert.ok(existsSync(inside("var/lib/etclite/data/member")));
});

report.finish();
process.exit();

/** Installation, reinstallation, downgrade, removal and purging of the Debian package. */
import assert from "node:assert/strict";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { Debian } from "../../framework/debian.ts";
import { CodeBlocks } from "../../framework/document-session.ts";
import { configFile, type Host } from "./host.ts";
import type { Lab } from "./lab.ts";

const findFiles = "find /etc /usr /var/lib/systemd -name '*etclite*'";

/** Runs the service with the packaged example configuration, and writes the key `a`. */
async function serveAndPut(host: Host): Promise<void> {
  await host.must(`cp /usr/share/etclite/etclite.yml ${configFile}`);
  await whileServing(host, "etcdctl put a 1");
}

/** Starts the service, runs `script`, and stops the service. Resolves with the output of `script`. */
async function whileServing(host: Host, script: string): Promise<string> {
  await host.must("systemctl start etclite");
  await host.eventually("etcdctl endpoint health");
  const output = await host.must(script);
  assert.equal(await host.property("NRestarts"), "0");

  await host.must("systemctl stop etclite");
  // Like etcd, the server raises the signal again after a clean shutdown.
  assert.match(await host.property("ExecStart"), /code=killed ; status=15\/TERM/);
  assert.equal(await host.property("Result"), "success");
  return output;
}

export const packageChecks: Record<string, (host: Host) => Promise<void>> = {
  async "the service runs as a dedicated user, and reinstalling keeps the configuration and data"(host) {
    await serveAndPut(host);
    assert.equal(await host.must("stat -c %U /var/lib/etclite/data"), "etclite\n");

    host.append(configFile, "# A local change.\n");
    const before = await host.must(`cat ${configFile}`);
    await host.install();
    assert.equal(await host.must(`cat ${configFile}`), before);
    assert.equal(await whileServing(host, "etcdctl get a"), "a\n1\n");
  },

  async "the documented downgrade to 0.5.0 keeps the data, also after a failed attempt"(host) {
    const steps = `cd /\n${new CodeBlocks("docs/operations/upgrading.md").take("--allow-downgrades")}`;
    const assertServes = () => host.eventually("etcdctl get a", /^a\n1\n$/);
    await serveAndPut(host);

    await host.must("systemctl start etclite");
    await host.must(steps);
    await assertServes();

    await host.install();
    await assertServes();
    await host.run("apt-get install --yes --allow-downgrades /etclite_0.5.0_amd64.deb");
    await host.eventually("journalctl --unit=etclite", /invalid database/);
    await host.must(steps);
    await assertServes();
  },

  async "removal deletes the binary, and purging leaves only the configuration and the data"(host) {
    await serveAndPut(host);

    await host.must("dpkg --remove etclite");
    await host.must(`test ! -e /usr/bin/etclite; test -e ${configFile}`);

    await host.must("dpkg --purge etclite");
    assert.equal(await host.must(findFiles), `/etc/etclite\n${configFile}\n`);
    await host.must("test -d /var/lib/etclite/data/member");
  },
};

/** An image build runs the package's scripts in a chroot that has only Debian's essential packages. */
export async function checkWithoutSystemd(lab: Lab): Promise<void> {
  const debian = await Debian.create(join(lab.dir, "minimal"));
  const run = (script: string) => debian.must(["sh", "-ec", script]);
  copyFileSync(lab.deb, join(debian.root, "etclite.deb"));

  await run("dpkg --install /etclite.deb");
  await run("dpkg --install /etclite.deb");
  assert.equal(await run("dpkg --verify etclite"), "");
  assert.match(
    await run("dpkg-deb --info /etclite.deb md5sums"),
    /^[0-9a-f]{32} {2}(\.\/)?usr\/bin\/etclite$/m,
  );
  assert.match(await run("etclite --version"), /^etclite Version: /m);
  assert.equal(await run("ls /etc/etclite"), "", "`init` would have to overwrite a configuration");
  await run("test -L /etc/systemd/system/multi-user.target.wants/etclite.service");

  await run("dpkg --remove etclite; dpkg --purge etclite");
  assert.equal(await run(findFiles), "");
}

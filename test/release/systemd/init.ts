/** `init` and `join` either make their paths and ports usable in the unit's sandbox, or reject them. */
import assert from "node:assert/strict";
import { configFile, type Host } from "./host.ts";
import { RemovableDisk } from "./removable-disk.ts";

const dropIn = "/etc/systemd/system/etclite.service.d/10-init.conf";
const startAndPut = "systemctl start etclite; etclite ctl put probe 1";
const unconfigure = "systemctl stop etclite; rm -rf /etc/etclite/* ~/.config /var/lib/etclite/data";

async function requireRejection(host: Host, command: string, reason: RegExp, input?: string): Promise<void> {
  const { status, stderr } = await host.run(command, input);
  assert.equal(status, 1, command);
  assert.match(stderr, reason);
  assert.equal(await host.must(`ls /etc/etclite; test ! -e ${dropIn}`), "");
}

export const initChecks: Record<string, (host: Host) => Promise<void>> = {
  async "accepted paths and ports work"(host) {
    await host.must("install -d -o etclite /opt/real; ln -s /opt/real /srv/link");
    await RemovableDisk.add(host, "/media/my disk");

    // Unless it exists, a path with a quote or a variable counts as a mistake.
    const oddDir = `'/srv/100%n "odd" \\$HOME:dir'`;
    await host.must(`install -d -o etclite ${oddDir}`);

    const argumentLists = [
      "--data-dir /srv/new/etclite",
      "--data-dir /srv/link",
      `--data-dir ${oddDir}`,
      "--data-dir '/media/my disk/etclite'",
      "device=127.0.0.1:443",
    ];
    for (const args of argumentLists) await host.must(`etclite init ${args}; ${startAndPut}; ${unconfigure}`);

    await host.must(`etclite init; test ! -e ${dropIn}`);
  },

  async "paths that cannot work are rejected with the reason, and nothing is written"(host) {
    await host.must("ln -s /home /srv/link; mkdir /srv/of-root; mkdir -m 700 /srv/private");
    await (await RemovableDisk.add(host, "/mnt/data")).pull();
    const reasons = {
      "--data-dir /home/1.etcd": /sandbox hides \/home: choose/,
      "--data-dir ~/data": /sandbox hides \/root:/,
      "--data-dir /srv/link/data": /sandbox hides \/home/,
      "--backup-to /tmp/backups": /sandbox hides \/tmp/,
      "--data-dir /srv/of-root": /cannot write to \/srv\/of-root: .*chown/,
      "--data-dir /srv/private/data": /cannot enter \/srv\/private/,
      "--data-dir /mnt/data/etclite": /not mounted at \/mnt\/data/,
    };
    for (const [args, reason] of Object.entries(reasons))
      await requireRejection(host, `etclite init ${args}`, reason);
  },

  async "a rebuild prepares the paths of its token, and a purge keeps the drop-in as long as the configuration"(
    host,
  ) {
    await host.must("etclite init --backup-to /srv/backups");
    host.append(configFile, "audit-log: /srv/audit/audit.log\n");
    const token = await host.must("etclite utl join-token");
    host.append(configFile, "root-password-file: /tmp/password\n");
    const badToken = await host.must("etclite utl join-token");
    await host.must(`${unconfigure}; rm -r /srv/backups ${dropIn}`);

    await requireRejection(host, "etclite init --from-token", /\/srv\/backups, which has no backup/, token);

    // An empty /srv would look like the mount point of a missing drive.
    await host.must("mkdir -p /srv/www");
    const rebuild = "etclite init --from-token --backup-to /srv/backups";
    await requireRejection(host, rebuild, /cannot use \/tmp\/password/, badToken);
    await host.must(`${rebuild}; ${startAndPut}`, token);
    await host.eventually(
      "cat /srv/audit/audit.log; etclite utl backups --from /srv/backups",
      /"probe"[\s\S]*revisions/,
    );

    await host.must("dpkg --purge etclite");
    await host.install();
    await host.must(startAndPut);

    await host.must(`${unconfigure}; dpkg --purge etclite`);
    assert.equal(await host.must("find /etc/systemd /var/lib/etclite-* -name '*etclite*' || true"), "");
  },
};

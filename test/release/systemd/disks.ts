/**
 * Disks that are missing at boot, or are pulled later. No check runs a command for the service after a disk
 * is back.
 */
import assert from "node:assert/strict";
import { configFile, type Host } from "./host.ts";
import { RemovableDisk } from "./removable-disk.ts";

/** The cluster's checks cover the default. */
const shortWait = "Environment=ETCLITE_READY_TIMEOUT=5s";
const problems = "etclite ctl status || true";

async function startWithKey(host: Host): Promise<void> {
  await host.must("systemctl start etclite");
  await host.eventually("etclite ctl put kept yes");
}

/** Writes a key, and waits until the backup in `dir` has its revision. */
async function requireBackup(host: Host, dir: string): Promise<void> {
  const { header } = JSON.parse(await host.must("etclite ctl put probe 1 --write-out json"));
  await host.eventually(
    `etclite utl backups --from '${dir}'`,
    new RegExp(`revisions \\d+ to ${header.revision}\\b`),
  );
}

async function bootWithout(host: Host, disk: RemovableDisk): Promise<void> {
  await host.reboot(() => disk.unplug());
  await host.eventually(
    "systemctl status etclite",
    new RegExp(`Status: .*not mounted at ${disk.mountPoint}:`),
  );
  assert.ok(!(await host.succeeds("etclite ctl put lost 1 --dial-timeout 1s --command-timeout 1s")));
  assert.equal(await disk.strayFiles(), "");
}

async function requireWaitForDisk(host: Host, disk: RemovableDisk): Promise<void> {
  await startWithKey(host);
  await bootWithout(host, disk);

  await disk.plug();
  await host.eventually("etclite ctl get kept", /yes/);
  await host.must("etclite ctl put later yes");
  assert.equal(await disk.strayFiles(), "");
}

export const diskChecks: Record<string, (host: Host) => Promise<void>> = {
  async "without its backup disk a member serves, lists the problem and resumes"(host) {
    const disk = await RemovableDisk.add(host, "/mnt/usb");
    const dir = "/mnt/usb/backups";
    await host.must(`etclite init --backup-to ${dir}`);
    host.append(configFile, "backup-delay: 1s\n");
    await startWithKey(host);
    await requireBackup(host, dir);

    for (const remove of [() => disk.pull(), () => host.reboot(() => disk.unplug())]) {
      await remove();
      await host.eventually("etclite ctl put probe 1");
      await host.eventually(problems, /\/mnt\/usb.*mount/);

      await disk.plug();
      await requireBackup(host, dir);
      assert.equal(await disk.strayFiles(), "");
      assert.equal(await host.property("NRestarts"), "0");
    }
  },

  async "a backup and an audit log that are added while their disk is missing wait for it"(host) {
    const disk = await RemovableDisk.add(host, "/mnt/usb");
    await host.must("etclite init");
    await startWithKey(host);

    await disk.pull();
    host.append(
      configFile,
      "backup-to: /mnt/usb/backups\nbackup-delay: 1s\naudit-log: /mnt/usb/audit/audit.log\n",
    );
    await host.override("ReadWritePaths=-/mnt/usb");
    await host.must("systemctl restart etclite; etclite ctl put unrecorded 1");
    await host.eventually(problems, /disk of \/mnt\/usb\/backups is not mounted/);
    await host.eventually(problems, /disk of \/mnt\/usb\/audit is not mounted/);

    await disk.plug();
    await host.eventually("cat /mnt/usb/audit/audit.log", /"dropped_lines":[1-9]/);
    await host.eventually("etclite ctl put recorded 1; cat /mnt/usb/audit/audit.log", /"recorded"/);
    await requireBackup(host, "/mnt/usb/backups");
    assert.equal(await disk.strayFiles(), "");
  },

  async "a missing data disk starts no restore, and an empty replacement does, once the backup disk is there"(
    host,
  ) {
    const data = await RemovableDisk.add(host, "/mnt/data");
    const backups = await RemovableDisk.add(host, "/mnt/usb");
    await host.must("etclite init --data-dir /mnt/data/etclite --backup-to /mnt/usb/backups");
    host.append(configFile, "backup-delay: 1s\n");
    await host.override(shortWait);
    await requireWaitForDisk(host, data);
    await requireBackup(host, "/mnt/usb/backups");

    await bootWithout(host, data);
    await backups.pull();
    await data.replace();
    await host.eventually(
      "journalctl --unit etclite",
      /waiting to restore the backup.*not mounted at \/mnt\/usb/,
    );

    await data.pull();
    await backups.plug();
    await host.eventually(
      "journalctl --unit etclite",
      /waiting to restore the backup.*not mounted at \/mnt\/data/,
    );

    await data.plug();
    await host.eventually("etclite ctl get later", /yes/);
    assert.equal(await data.strayFiles(), "");
  },

  async "a member waits for a disk at /var/lib/etclite, and uses an empty one that belongs to root"(host) {
    const disk = await RemovableDisk.add(host, "/var/lib/etclite");
    await host.must("etclite init");
    host.append(configFile, "audit-log: relative.log\n");
    await host.override(shortWait);
    await requireWaitForDisk(host, disk);

    await host.must("systemctl stop etclite; rm -r /var/lib/etclite/data; chown root: /var/lib/etclite");
    await startWithKey(host);
  },

  async "with files written by hand, a member waits for a data disk that is not in fstab"(host) {
    const disk = await RemovableDisk.add(host, "/mnt/data", false);
    await host.must("ln -s /mnt/data /srv/link");
    host.write(configFile, "data-dir: /srv/link/etclite\n");
    await host.override(shortWait, "ReadWritePaths=/mnt/data");
    await requireWaitForDisk(host, disk);
  },

  async "with files written by hand, a member waits for the disk of its WAL"(host) {
    const disk = await RemovableDisk.add(host, "/mnt/wal");
    host.write(configFile, "data-dir: /var/lib/etclite/data\nwal-dir: /mnt/wal/etclite\n");
    await host.override(shortWait, "ReadWritePaths=/mnt/wal");
    await requireWaitForDisk(host, disk);
  },
};

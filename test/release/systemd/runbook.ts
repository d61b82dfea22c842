/** Executes the commands of docs/operations/disaster-recovery.md after several kinds of data loss. */
import assert from "node:assert/strict";
import { sessionOf } from "../../framework/document-session.ts";
import { configFile, type Host } from "./host.ts";

const backups = "/var/backups/etclite";
const fromBackup = "Restore from a continuous backup";
const fromSnapshot = "Restore from a snapshot file";
/** etcdctl's default timeout of five seconds is too short for a busy test host. */
const longTimeout = "export ETCDCTL_COMMAND_TIMEOUT=30s";

/** Writes the key `survivor` to a continuous backup and a snapshot file, and stops the service. */
async function backUpAndStop(host: Host): Promise<void> {
  await host.must(`cp /usr/share/etclite/etclite.yml ${configFile}; install -d -o etclite ${backups}`);
  host.append(configFile, `backup-to: ${backups}/continuous\nbackup-delay: 1s\n`);
  await host.override(`ReadWritePaths=${backups}`);
  await host.must("systemctl enable --now etclite");

  const { header } = JSON.parse(await host.must(`${longTimeout}; etcdctl put survivor 42 --write-out json`));
  await host.must(`etcdctl snapshot save ${backups}/snapshot.db; chown etclite ${backups}/snapshot.db`);
  await host.eventually(
    `etcdutl restore --from ${backups}/continuous --to-revision ${header.revision} --data-dir /tmp/probe`,
  );
  await host.must("systemctl disable --now etclite");
}

/** Follows the runbook, with the restore of the section `source`. */
async function requireRecovery(host: Host, source: string): Promise<void> {
  const runbook = ["Prepare", source, "Verify and start"].map((section) =>
    sessionOf("docs/operations/disaster-recovery.md", section),
  );
  const useCluster = "etcdctl get survivor; etcdctl put after recovery; etcdctl member list";
  const output = await host.must([longTimeout, ...runbook, useCluster].join("\n"));
  assert.match(output, /^no problems found$[\s\S]*^survivor\n42\nOK\n\w+, started, etclite, /m);
}

export const runbookChecks: Record<string, (host: Host) => Promise<void>> = {
  async "recovers when all state is gone"(host) {
    await backUpAndStop(host);
    await host.must("rm -r /var/lib/etclite");
    await requireRecovery(host, fromBackup);
  },

  async "recovers when the data directory is a new volume"(host) {
    await backUpAndStop(host);
    await host.must(`rm -r /var/lib/etclite/data; mkdir /var/lib/etclite/data
      mount -t tmpfs -o mode=755 volume /var/lib/etclite/data; mkdir -m 700 /var/lib/etclite/data/lost+found`);
    await requireRecovery(host, fromBackup);
  },

  async "recovers when an empty server is waiting for a restore"(host) {
    await backUpAndStop(host);
    await host.must("rm -r /var/lib/etclite/data; systemctl enable --now --no-block etclite");
    await host.eventually("journalctl --unit etclite", /waiting to restore the backup/);
    await requireRecovery(host, fromBackup);
  },

  async "recovers when an empty server is running"(host) {
    await backUpAndStop(host);
    await host.must(`rm -r /var/lib/etclite/data ${backups}/continuous`);
    await host.must(`${longTimeout}; systemctl enable --now etclite; etcdctl endpoint health`);
    await requireRecovery(host, fromSnapshot);
  },
};

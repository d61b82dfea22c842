/** Executes the commands of docs/operations/disaster-recovery.md against the installed package, after several kinds of data loss. */
import assert from "node:assert/strict";
import { appendFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Debian } from "../../framework/debian.ts";
import { sessionOf } from "../../framework/document-session.ts";
import type { Report } from "../../framework/report.ts";

/**
 * The chroot has no init process. This stand-in runs the packaged unit's command with its user and directories.
 * Unlike systemctl, it also returns when the server waits for a restore.
 */
const systemctl = `#!/bin/bash
set -eu
unit() { sed -n "s/^$1=//p" /usr/lib/systemd/system/etclite.service; }
case "$*" in
"enable --now etclite")
  state=$(unit WorkingDirectory | sed s/^-//)
  [ -d "$state" ] || install -d -o "$(unit User)" "$state"
  cd "$state"
  umask "$(unit UMask)"
  setpriv --reuid="$(unit User)" --regid="$(unit User)" --init-groups --reset-env $(unit ExecStart) >/run/etclite.log 2>&1 &
  echo $! >/run/etclite.pid
  until grep -qsE 'ready to serve client requests|waiting to restore the backup' /run/etclite.log; do
    kill -0 $! || { cat /run/etclite.log; exit 1; }
    sleep 0.1
  done ;;
"disable --now etclite")
  [ -e /run/etclite.pid ] || exit 0
  pid=$(cat /run/etclite.pid)
  kill "$pid"
  while [ -e "/proc/$pid/exe" ]; do sleep 0.1; done
  rm /run/etclite.pid /run/etclite.log ;;
*) echo "unexpected command: systemctl $*" >&2; exit 1 ;;
esac
`;

const backups = "/var/backups/etclite";
const sources = { continuous: "Restore from a continuous backup", snapshot: "Restore from a snapshot file" };

/** Each scenario's `loss` is a shell script that runs as root while the service is stopped. */
const scenarios = [
  { name: "all state is gone", source: sources.continuous, loss: "rm -r /var/lib/etclite" },
  {
    name: "the data directory is a new volume",
    source: sources.continuous,
    loss: `rm -r /var/lib/etclite/data; mkdir /var/lib/etclite/data
      mount -t tmpfs -o mode=755 volume /var/lib/etclite/data; mkdir -m 700 /var/lib/etclite/data/lost+found`,
  },
  {
    name: "an empty server is waiting for a restore",
    source: sources.continuous,
    loss: "rm -r /var/lib/etclite/data; systemctl enable --now etclite; grep 'waiting to restore' /run/etclite.log",
  },
  {
    name: "an empty server is running",
    source: sources.snapshot,
    loss: `rm -r /var/lib/etclite/data ${backups}/continuous; systemctl enable --now etclite; etcdctl endpoint health`,
  },
];

export async function checkRunbook(debian: Debian, report: Report, endpoint: string): Promise<void> {
  const standIn = join(debian.root, "usr/local/bin/systemctl");
  writeFileSync(standIn, systemctl, { mode: 0o755 });
  appendFileSync(
    join(debian.root, "etc/etclite/etclite.yml"),
    `backup-to: ${backups}/continuous\nbackup-delay: 1s\n`,
  );
  const run = async (...scripts: string[]): Promise<string> => {
    const script = ["cd /root", ...scripts, "systemctl disable --now etclite"].join("\n");
    const env = { ETCDCTL_ENDPOINTS: endpoint, ETCDCTL_COMMAND_TIMEOUT: "30s" };
    const { status, stdout, stderr } = await debian.run(["bash", "-ec", script], env);
    assert.equal(status, 0, stdout + stderr);
    return stdout;
  };
  await report.check("the service writes a backup and a snapshot", () =>
    run(`install -d -o etclite ${backups}
      systemctl enable --now etclite
      etcdctl put survivor 42
      etcdctl snapshot save ${backups}/snapshot.db
      chown etclite ${backups}/snapshot.db
      revision=$(etcdctl get survivor -w fields | sed -n 's/^"ModRevision" : //p')
      until etcdutl restore --from ${backups}/continuous --to-revision "$revision" --data-dir /tmp/probe; do sleep 0.5; done
      cp -a ${backups} ${backups}.original`),
  );
  for (const { name, source, loss } of scenarios) {
    await report.check(`the runbook recovers when ${name}`, async () => {
      const runbook = ["Prepare", source, "Verify and start"].map((section) =>
        sessionOf("docs/operations/disaster-recovery.md", section),
      );
      const output = await run(
        `rm -r ${backups}; cp -a ${backups}.original ${backups}`,
        loss,
        ...runbook,
        "etcdctl get survivor; etcdctl put after recovery; etcdctl member list",
      );
      assert.match(output, /^no problems found$[\s\S]*^survivor\n42\nOK\n\w+, started, etclite, /m);
    });
  }
  rmSync(standIn);
  await debian.must(["rm", "-r", backups, `${backups}.original`]);
}

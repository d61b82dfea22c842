/** Signals, restarts, the watchdog, and starts that depend on another host. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { configFile, type Host } from "./host.ts";

const put = "etclite ctl put probe 1";
const periodMs = 8_000;
const shortTimeouts = [`WatchdogSec=${periodMs}ms`, `TimeoutStartSec=${periodMs}ms`];
/** A check that the watchdog stays silent must last this long. */
const longMs = 2.5 * periodMs;

/**
 * Settings that delay every sync and positioned write of the server. `-D` keeps it the unit's main process.
 */
function slowDisk(delayMs: number): string[] {
  const calls = "fsync,fdatasync,pwrite64,pwritev,pwritev2";
  const strace = `strace -D -f -qq -o /dev/null --seccomp-bpf -e trace=${calls} -e inject=${calls}:delay_enter=${delayMs}ms`;
  return ["ExecStart=", `ExecStart=${strace} /usr/bin/etclite --config-file=${configFile}`];
}

async function requireDuration(what: string, body: () => Promise<unknown>): Promise<void> {
  const startMs = performance.now();
  await body();
  const tookMs = Math.round(performance.now() - startMs);
  assert.ok(tookMs > longMs, `${what} took only ${tookMs} ms, which proves nothing`);
  console.log(`${what} took ${tookMs} ms, with a watchdog of ${periodMs} ms`);
}

async function requireFirstProcess(host: Host, unit = "etclite"): Promise<void> {
  assert.equal(await host.property("NRestarts", unit), "0");
  assert.equal(await host.property("ActiveState", unit), "active");
}

export const processChecks: Record<string, (host: Host) => Promise<void>> = {
  async "SIGHUP and SIGPIPE are ignored, and only systemctl stops the service for good"(host) {
    await host.must(`etclite init; systemctl start etclite; ${put}`);
    for (const signal of ["HUP", "PIPE"])
      await host.must(`systemctl kill --signal ${signal} etclite; ${put}`);
    await requireFirstProcess(host);

    for (const [at, signal] of ["TERM", "INT", "KILL"].entries()) {
      await host.must(`kill -${signal} ${await host.property("MainPID")}`);
      await host.eventually("systemctl show etclite", new RegExp(`^NRestarts=${at + 1}$`, "m"));
      await host.eventually(put);
    }

    await host.must("systemctl stop etclite");
    assert.equal(await host.property("ActiveState"), "inactive");
  },

  async "a start that keeps failing is repeated until its cause is gone"(host) {
    await host.must("etclite init; mv /etc/etclite/cluster-secret .");
    await host.override("RestartSec=10ms");
    await host.must("systemctl start --no-block etclite");
    await host.eventually("systemctl show etclite", /^NRestarts=\d\d/m);

    await host.must("mv cluster-secret /etc/etclite");
    await host.eventually(put);
  },

  async "a start completes while PostgreSQL, S3 or the witness and the peer are unreachable"(host) {
    await host.override(
      "Environment=ETCLITE_READY_TIMEOUT=6s AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b AWS_REGION=c",
      "Environment=AWS_ENDPOINT_URL=http://127.0.0.1:1",
    );
    const pair = "initial-cluster: a=http://localhost:2380,b=http://localhost:3380";
    const waits = {
      "shared-log: postgres://etclite@127.0.0.1:1/etclite?sslmode=disable": /^waiting for the shared log/,
      "backup-to: s3://bucket/site": /^(waiting for|waiting to restore|restoring) the backup/,
      [`${pair}\nwitness: http://127.0.0.1:1/witness/site`]: /^waiting for a quorum/,
    };
    for (const [settings, status] of Object.entries(waits)) {
      host.write(configFile, `name: a\ndata-dir: /var/lib/etclite/data\n${settings}\n`);
      await host.must("systemctl start etclite");
      assert.match(await host.property("StatusText"), status);

      await host.must("systemctl stop etclite; rm -rf /var/lib/etclite/data");
      assert.equal(await host.property("Result"), "success");
    }
  },

  async "a frozen process is replaced, before and after it is ready, and dumps no core"(host) {
    await host.override(...shortTimeouts, "LimitCORE=infinity");
    await host.must(`etclite init; systemctl start etclite; ${put}; systemctl kill --signal STOP etclite`);
    await host.eventually("journalctl --unit etclite", /code=killed, status=9\/KILL[\s\S]*result 'watchdog'/);
    await host.eventually(put);

    // The process cannot become ready without its peer.
    host.write(configFile, "name: a\ninitial-cluster: a=http://localhost:2380,b=http://localhost:3380\n");
    await host.must("systemctl restart --no-block etclite");
    await host.eventually("systemctl show etclite", /^StatusText=waiting for a quorum/m);
    assert.equal(await host.property("ActiveState"), "activating");
    const frozen = await host.property("MainPID");
    await host.must(`kill -STOP ${frozen}`);
    await host.eventually("systemctl show etclite", new RegExp(`^MainPID=(?!0$|${frozen}$)`, "m"));
  },

  async "the watchdog is silent during a long start and on a slow disk"(host) {
    await host.override(...shortTimeouts, ...slowDisk(400), "Environment=ETCLITE_READY_TIMEOUT=10m");
    await host.must("etclite init");
    await requireDuration("the start", () => host.must("systemctl start etclite"));

    const writes = `while ((SECONDS <= ${longMs / 1000})); do ${put} --command-timeout 20s; done`;
    await requireDuration("the writes", () => host.must(writes));
    await requireFirstProcess(host);
  },

  async "the watchdog is silent during a restore"(host) {
    await host.must("etclite init --backup-to /srv/backups");
    host.append(configFile, "backup-delay: 8s\n");
    await host.must("systemctl start etclite; etclite ctl put kept yes");
    await host.eventually("etclite utl backups --from /srv/backups", /revisions \d+ to [2-9]/);

    await host.must("systemctl stop etclite; rm -r /var/lib/etclite/data");
    // systemd enforces the watchdog from the report of readiness.
    await host.override(...shortTimeouts, "Environment=ETCLITE_READY_TIMEOUT=1s");
    await requireDuration("the restore", async () => {
      await host.must("systemctl start etclite");
      await host.eventually("etclite ctl get kept", /yes/);
    });
    await requireFirstProcess(host);
  },

  async "a halted member completes its start, and the watchdog leaves it running"(host) {
    await host.must(`cp /usr/share/etclite/etclite.yml /etc/etclite; systemctl start etclite; ${put}`);
    await host.must(
      "systemctl stop etclite; yes | head -c 65536 > /var/lib/etclite/data/member/snap/etclite/store/store.db",
    );
    await host.must("echo 'recovery: manual' >> /etc/etclite/etclite.yml");
    await host.override(...shortTimeouts, "Environment=ETCLITE_READY_TIMEOUT=");
    await host.must("systemctl start etclite");

    await sleep(longMs);
    await host.eventually("systemctl status etclite", /Status: "halted by corruption/);
    await requireFirstProcess(host);
  },

  async "the proxies notify the watchdog, and ignore SIGHUP"(host) {
    await host.must("cp /usr/share/etclite/etclite.yml /etc/etclite; systemctl start etclite");
    const ports = { "grpc-proxy": 23790, gateway: 23791 };
    for (const [name, port] of Object.entries(ports)) {
      const unit = `--unit ${name} --service-type notify --property ${shortTimeouts[0]}`;
      await host.must(
        `systemd-run ${unit} etclite ${name} start --endpoints 127.0.0.1:2379 --listen-addr 127.0.0.1:${port}`,
      );
      await host.must(`systemctl kill --signal HUP ${name}`);
    }

    await sleep(longMs);
    for (const [name, port] of Object.entries(ports)) {
      await requireFirstProcess(host, name);
      await host.must(`${put} --endpoints 127.0.0.1:${port}`);
    }
  },
};

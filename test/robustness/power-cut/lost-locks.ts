/** A member whose NFS locks have expired must not change the files of its successor. See DESIGN.md. */
import assert from "node:assert/strict";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { httpGet } from "../../framework/http.ts";
import type { Random } from "../../framework/random.ts";
import type { Guest } from "./guest.ts";
import { Workload } from "./workload.ts";

/** An expiry time in seconds since 1970. */
const never = 2 ** 31 - 1;
/** NFSEXP_FSID and NFSEXP_NOSUBTREECHECK of linux/nfsd/export.h. */
const exportFlags = 0x2000 | 0x400;

/**
 * Exports /export, and mounts it at /share. The script fills the kernel's export caches itself, because the
 * package of rpc.mountd would start an NFS server on the host. The grace period has its minimum length.
 */
const mountShare = `ifconfig lo up
  mkdir /export /share
  mount -t tmpfs tmpfs /export
  mount -t nfsd nfsd /proc/fs/nfsd
  cd /proc/fs/nfsd
  echo -3 >versions
  echo 10 >nfsv4gracetime
  echo tcp 2049 >portlist
  echo 2 >threads
  cd /proc/net/rpc
  echo nfsd 127.0.0.1 ${never} guest >auth.unix.ip/channel
  echo 0 ${never} 0 >auth.unix.gid/channel
  echo guest /export ${never} ${exportFlags} 0 0 0 >nfsd.export/channel
  echo guest 1 '\\x00000000' ${never} /export >nfsd.fh/channel
  mount -t nfs4 -o vers=4.2,addr=127.0.0.1,clientaddr=127.0.0.1 127.0.0.1:/ /share`;

/** The NFS server's state of its only client. */
const nfsClient = "/proc/fs/nfsd/clients/*";
const writtenFiles = [".wal", "store.db", "store.db-wal", "store.values"];
const waitOptions = { timeoutMs: 600_000, intervalMs: 200 };

interface Member {
  readonly pid: string;
  readonly url: string;
}

/** Leaves the guest unfit for a trial, because 127.0.0.1 then no longer leads to the host. */
export async function checkLostLocks(guest: Guest, random: Random): Promise<void> {
  await guest.run(mountShare);

  const workload = new Workload(random);
  const first = await startMember(guest, "/share/data", guest.ports.client);
  const api = workload.connect(first.url);
  await workload.put(3, "large");
  await api.defragment();
  const locks = await guest.run(`grep 'type: lock' ${nfsClient}/states`);
  await guest.run(`kill -STOP ${first.pid}; echo expire | tee ${nfsClient}/ctl`);

  // The successor runs on the NFS server, which saves a second client.
  const successor = await startMember(guest, "/export/data", guest.ports.peer);
  const successorApi = workload.connect(successor.url);
  await workload.put(5, "large");
  // This empties the -wal file, which the first member could then delete as its own.
  await successorApi.defragment();
  await stopMember(guest, successor, "KILL");
  const before = await checksums(guest);

  await guest.run(`kill -CONT ${first.pid}`);
  const [put] = await Promise.allSettled([workload.connect(first.url).put("stale", "value")]);
  workload.close();
  await stopMember(guest, first, "TERM");

  assert.deepEqual(await checksums(guest), before);
  assert.equal(put.status, "rejected", "a member without locks has acknowledged a put");

  // The put fails in the WAL, so it does not show that the other files are protected.
  const unlocked = writtenFiles.filter((name) => !locks.includes(`${name}"`));
  assert.deepEqual(unlocked, [], `the member held no lock on ${unlocked.join(", ")}`);
}

async function startMember(guest: Guest, dataDir: string, port: number): Promise<Member> {
  const url = `http://127.0.0.1:${port}`;
  const flags = [
    `--data-dir=${dataDir}`,
    `--listen-client-urls=http://0.0.0.0:${port}`,
    `--advertise-client-urls=${url}`,
    "--listen-peer-urls=http://127.0.0.1:0",
    // This extends the timeout of requests, for a busy host.
    "--election-timeout=50000",
  ];
  const pid = await guest.run(`etclite ${flags.join(" ")} >/tmp/${port}.log 2>&1 & echo $!`);

  const isHealthy = async () => {
    await guest.run(`kill -0 ${pid} || { tail /tmp/${port}.log; false; }`);
    const response = await httpGet(port, "/health", 2_000).catch(() => undefined);
    return response?.status === 200;
  };
  await eventually(`the member in ${dataDir} is healthy`, isHealthy, waitOptions);
  return { pid, url };
}

/** Waits until the member has exited, which it may have done already. */
async function stopMember(guest: Guest, { pid }: Member, signal: "KILL" | "TERM"): Promise<void> {
  await guest.run(`kill -${signal} ${pid} || true; while kill -0 ${pid}; do usleep 50000; done`);
}

/** Omits the reserve, which holds no data, and which a member creates some time after its start. */
async function checksums(guest: Guest): Promise<string[]> {
  const lines = await guest.run("find /export -type f ! -name 'reserve*' | sort | xargs md5sum");
  return lines.split("\n");
}

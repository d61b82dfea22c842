/**
 * A lagging member in the guest installs a snapshot from a leader on the host. The third member then stops,
 * so that the guest must sync every later write. After a cut, the leader stays down, and the guest's data is
 * the only source of those writes.
 */
import { once } from "node:events";
import { cpSync, rmSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { freePort } from "../../framework/ports.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { TestClient } from "../../framework/test-client.ts";
import { checkDir } from "../power/checks.ts";
import { filesDir, type RecordedServer, type Scenario } from "./recorded-server.ts";

interface Member {
  readonly dir: string;
  readonly peerPort: number;
  readonly flags: readonly string[];
}

const logFlags = ["--snapshot-count=10", "--snapshot-catchup-entries=2"];
/** An emulated JIT build can be silent for longer than the default allows. */
const peerFlags = ["--raft-read-timeout=60s", "--raft-write-timeout=60s"];
/** The leader must not step down while the guest is slow. */
const longTimeouts = ["--election-timeout=10000"];
const shortTimeouts = ["--heartbeat-interval=20", "--election-timeout=200"];

export const snapshot: Scenario = async (stage) => {
  const { binary, guest, workload } = stage;
  const [leader, third, lagging] = await describeMembers(stage);
  const started: ServerProcess[] = [];
  const start = async (member: Member, timeouts: readonly string[]) => {
    const server = await ServerProcess.start({ ...member, binary, flags: [...member.flags, ...timeouts] });
    started.push(server);
    return server;
  };
  const killAll = () => Promise.all(started.splice(0).map((server) => server.kill()));

  /** The first member becomes the leader, and receives the workload. */
  const startCluster = async (members: readonly Member[]) => {
    const servers = [];
    for (const member of members) servers.push(await start(member, longTimeouts));
    await Promise.all(servers.map((server) => server.ready(120_000, 20)));
    await makeLeader(servers[0]!, servers);
    workload.connect(servers[0]!.url);
    return servers;
  };

  // QEMU holds its forwarded port, and the member needs the advertised one when it runs on the host.
  const relay = createServer((socket) => {
    const onward = connect(guest.ports.peer, "127.0.0.1");
    socket.on("error", () => onward.destroy()).pipe(onward);
    onward.on("error", () => socket.destroy()).pipe(socket);
  });

  try {
    const [, , laggingServer] = await startCluster([leader, third, lagging]);
    await workload.put(5, "small", "page");
    await laggingServer!.stop();

    // A compaction flushes the database, after which the leader trims its log.
    await workload.put(30, "small", "page", "large");
    await workload.compact();
    await workload.put(15, "small", "page");
    await workload.compact();

    // A leader keeps entries for a follower that was recently active, unless it has restarted.
    await killAll();
    const [leaderServer, thirdServer] = await startCluster([leader, third]);

    await guest.copyIn(join(lagging.dir, "data"), `${filesDir}/data`);
    await guest.run("sync");
    await once(relay.listen(lagging.peerPort, "127.0.0.1"), "listening");
    await stage.startServer(lagging.flags);
    await stage.waitUntil("the old database is removed", () => installs(stage).length > 0);

    await thirdServer!.stop();
    workload.connect(leaderServer!.url, stage.acknowledge);
    await workload.put(6, "small", "page", "large");
  } finally {
    await killAll();
    relay.close();
  }

  const inspect = async (dir: string) => {
    const thirdCopy = { ...third, dir: join(dir, "third") };
    cpSync(third.dir, thirdCopy.dir, { recursive: true });
    try {
      await start(thirdCopy, shortTimeouts);
      const server = await start({ ...lagging, dir }, shortTimeouts);
      await server.ready(60_000, 20);
      const progress = await workload.inspect(server);
      await server.stop();
      await checkDir(binary, server.dataDir);
      return progress;
    } finally {
      await killAll();
      rmSync(thirdCopy.dir, { recursive: true });
    }
  };
  return { phases: { snapshot: installs(stage) }, inspect };
};

/** An install lasts from the marker of the new database until the old database has been removed. */
const installs = ({ timeline }: RecordedServer) =>
  timeline.spans(/^openat.*\/store\.2\.unfinished"/, /^unlink.*\/store\.unfinished"/);

async function describeMembers({ dir }: RecordedServer): Promise<[Member, Member, Member]> {
  const peers = [];
  for (const name of ["leader", "third", "lagging"]) {
    const peerPort = await freePort();
    peers.push({ name, peerPort, url: `http://127.0.0.1:${peerPort}` });
  }

  const cluster = peers.map(({ name, url }) => `${name}=${url}`).join();
  const members = peers.map(({ name, peerPort, url }): Member => {
    const identity = [
      `--name=${name}`,
      `--initial-advertise-peer-urls=${url}`,
      `--initial-cluster=${cluster}`,
    ];
    return { dir: join(dir, name), peerPort, flags: [...identity, ...logFlags, ...peerFlags] };
  });
  return members as [Member, Member, Member];
}

async function makeLeader(wanted: ServerProcess, servers: readonly ServerProcess[]): Promise<void> {
  const { memberId: wantedId } = await new TestClient(wanted.url).status();
  for (const { url } of servers) {
    const client = new TestClient(url);
    const { memberId, leader } = await client.status();
    if (memberId === leader && memberId !== wantedId) await client.moveLeader(wantedId);
  }
}

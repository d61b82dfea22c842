/** A three-member cluster whose members can switch binaries while keeping their directories and ports. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "../../support/ports.ts";
import { ServerProcess } from "../../support/server-process.ts";
import { tool } from "../../support/tools.ts";
import { Ctl } from "./etcdctl/ctl.ts";

/** Interval between health checks. etcd 3.4 writes each one to its Raft log. */
const pollIntervalMs = 100;

export class ThreeMembers {
  readonly #servers: ServerProcess[];
  readonly #start: (at: number, binary: string) => Promise<ServerProcess>;

  private constructor(
    servers: ServerProcess[],
    start: (at: number, binary: string) => Promise<ServerProcess>,
  ) {
    this.#servers = servers;
    this.#start = start;
  }

  get servers(): readonly ServerProcess[] {
    return this.#servers;
  }

  /** `flagsFor` returns additional flags for a binary. Resolves once all members are healthy. */
  static async start(
    binary: string,
    dir: string,
    flagsFor: (binary: string) => readonly string[],
  ): Promise<ThreeMembers> {
    const members = await Promise.all(
      ["a", "b", "c"].map(async (name) => {
        const member = {
          dir: join(dir, name),
          clientPort: await freePort(),
          peerPort: await freePort(),
        };
        mkdirSync(member.dir, { recursive: true });
        return { name, member };
      }),
    );
    const initial = members.map(({ name, member }) => `${name}=http://127.0.0.1:${member.peerPort}`).join();
    const start = (at: number, serverBinary: string) => {
      const { name, member } = members[at]!;
      const flags = [`--name=${name}`, `--initial-cluster=${initial}`, ...flagsFor(serverBinary)];
      return ServerProcess.start({ binary: serverBinary, ...member, flags });
    };
    const servers = await Promise.all(members.map((_, at) => start(at, binary)));
    await Promise.all(servers.map((server) => server.ready(undefined, pollIntervalMs)));
    return new ThreeMembers(servers, start);
  }

  /**
   * Enables authentication with root (password `secret`) and a user with read-write access to a prefix.
   * Returns an etcdctl that authenticates as root.
   */
  async secure(user: {
    readonly name: string;
    readonly password: string;
    readonly role: string;
    readonly prefix: string;
  }): Promise<Ctl> {
    const { name, password, role, prefix } = user;
    const etcdctl = await tool("etcdctl");
    const endpoints = this.servers.map(({ url }) => url).join();
    const open = new Ctl(etcdctl, endpoints);
    for (const args of [
      "user add root:secret",
      "user grant-role root root",
      `user add ${name}:${password}`,
      `role add ${role}`,
      `role grant-permission ${role} readwrite ${prefix} --prefix`,
      `user grant-role ${name} ${role}`,
      "auth enable",
    ]) {
      await open.ok(args.split(" "));
    }
    return new Ctl(etcdctl, endpoints, ["--user=root:secret"]);
  }

  /** Stops a member, runs `between`, and starts the member with `binary`. Resolves once it is healthy. */
  async restart(
    at: number,
    binary: string,
    between: (data: string) => Promise<unknown> = async () => {},
  ): Promise<ServerProcess> {
    await this.servers[at]!.stop();
    await between(this.servers[at]!.dataDir);
    const server = await this.#start(at, binary);
    this.#servers[at] = server;
    await server.ready(undefined, pollIntervalMs);
    return server;
  }

  async stop(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.stop()));
  }
}

/** What a scenario can do while it is being recorded, and what it must return. */
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { httpGet } from "../../framework/http.ts";
import type { Random } from "../../framework/random.ts";
import type { Guest } from "./guest.ts";
import { type Progress, type Span, Timeline, tracer } from "./timeline.ts";
import { Workload } from "./workload.ts";

/** The guest's directory on the file system under test. After a cut, its contents are copied to the host. */
export const filesDir = "/data/files";

/** On a slow and busy host, the JIT build needs more than two minutes to start and to install a snapshot. */
const startTimeoutMs = 600_000;

export type Phase =
  "first start" | "rotation" | "checkpoint" | "compaction" | "snapshot" | "restore" | "backup";

export interface Recording {
  /** The phases that the scenario is about. The trial fails unless it cuts the power inside each. */
  readonly phases: Partial<Record<Phase, readonly Span[]>>;
  /**
   * Does on the host what would follow the power cut, with the recovered contents of `filesDir` in `dir`, and
   * returns what a client then finds.
   * @throws Error if the data is wrong or cannot be served.
   */
  readonly inspect: (dir: string) => Promise<Progress>;
}

export type Scenario = (stage: RecordedServer) => Promise<Recording>;

export interface RecordedServerOptions {
  readonly guest: Guest;
  /** The binary for the host. */
  readonly binary: string;
  /** A directory of the host. */
  readonly dir: string;
  readonly random: Random;
  /** Assignments for the environment of the guest's binary, such as `A=1 B=2`. */
  readonly environment: string;
}

export class RecordedServer {
  readonly guest: Guest;
  readonly binary: string;
  readonly dir: string;
  readonly timeline: Timeline;
  readonly workload: Workload;
  /** The client URL of the server in the guest. */
  readonly url: string;
  readonly #command: string;

  constructor({ guest, binary, dir, random, environment }: RecordedServerOptions) {
    this.guest = guest;
    this.binary = binary;
    this.dir = dir;
    this.timeline = new Timeline(guest.disk);
    this.workload = new Workload(random);
    this.url = `http://127.0.0.1:${guest.ports.client}`;
    this.#command = `${environment} ${tracer} etclite`;
  }

  /** For `Workload.connect`. */
  readonly acknowledge = (progress: Progress): void => this.timeline.acknowledge(progress);

  /** Runs a subcommand in the guest. */
  async runCommand(args: readonly string[]): Promise<void> {
    await this.guest.run(`${this.#command} ${args.join(" ")}`);
  }

  /**
   * Starts the server in the guest, and waits until it is healthy. Its data directory is `data` in
   * `filesDir`, unless `flags` name another.
   */
  async startServer(flags: readonly string[]): Promise<void> {
    const { client, peer } = this.guest.ports;
    const args = [
      `--data-dir=${filesDir}/data`,
      `--listen-client-urls=http://0.0.0.0:${client}`,
      `--advertise-client-urls=${this.url}`,
      `--listen-peer-urls=http://0.0.0.0:${peer}`,
      // Requests time out after 5 s plus two election timeouts, and emulation on a busy host is slow.
      "--election-timeout=10000",
      ...flags,
    ];
    await this.guest.run(`${this.#command} ${args.join(" ")} >/tmp/log 2>&1 &`);

    await this.waitUntil("the server is healthy", async () => {
      const response = await httpGet(client, "/health", 2_000).catch(() => undefined);
      return response?.status === 200;
    });
  }

  /** @throws Error with the end of the server's log if the wait fails. */
  async waitUntil(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    try {
      await eventually(what, condition, { timeoutMs: startTimeoutMs, intervalMs: 200 });
    } catch (cause) {
      throw new Error(`${cause}\n${await this.guest.run("tail /tmp/log")}`, { cause });
    }
  }

  /** Returns the span of the disk's requests during `action`. */
  async spanOf(action: () => Promise<unknown>): Promise<Span> {
    const from = this.timeline.position;
    await action();
    return { from, to: this.timeline.position };
  }
}

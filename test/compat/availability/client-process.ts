/** Starts the workload of one client library, and collects what its clients observe. */
import assert from "node:assert/strict";
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { killOnExit, lineSplitter } from "../../framework/exec.ts";
import type { Library } from "./libraries.ts";
import type { Observation, WorkloadSettings } from "./workload.ts";

/** Two puts and two gets. */
const callsPerCycle = 4;

export class ClientProcess {
  readonly library: Library;
  /** What each client has observed, by its key. */
  readonly observations = new Map<string, Observation[]>();
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #intervalMs: number;
  #stderr = "";

  constructor(library: Library, settings: WorkloadSettings) {
    this.library = library;
    this.#intervalMs = settings.intervalMs;

    // The environment could configure an HTTP proxy.
    const [command, ...args] = library.command;
    this.#child = spawn(command, [...args, JSON.stringify(settings)], {
      cwd: library.cwd,
      env: { PATH: process.env["PATH"] },
    });
    killOnExit(this.#child);

    const lines = lineSplitter((line) => {
      const observation = JSON.parse(line) as Observation;
      this.observations.get(observation.key)!.push(observation);
    });
    this.#child.stdout.on("data", lines.push);
    this.#child.stderr.on("data", (chunk) => {
      this.#stderr += chunk;
    });
    this.#child.stdin.on("error", () => undefined); // `untilAllReport` reports the exit
  }

  /** Starts the clients one after another, so that their calls are spread evenly over time. */
  async addClients(count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      const key = `${this.library.name}/${this.observations.size}`;
      this.observations.set(key, []);
      this.#child.stdin.write(`${key}\n`);
      await sleep((callsPerCycle * this.#intervalMs) / count);
    }
  }

  /** Rejects with the process's standard error if it has exited. */
  untilAllReport(kind: Observation["kind"]): Promise<void> {
    const { name } = this.library;
    const hasReported = (client: Observation[]) => client.some((observation) => observation.kind === kind);
    const haveAllReported = () => {
      assert.equal(this.#child.exitCode, null, `${name} has exited\n${this.#stderr}`);
      return [...this.observations.values()].every(hasReported);
    };
    return eventually(`all clients of ${name} report "${kind}"`, haveAllReported, { intervalMs: 100 });
  }

  /** Resolves when the last call has completed. Watches and locks continue. */
  stopCalls(): Promise<void> {
    this.#child.stdin.write("stop\n");
    return this.untilAllReport("done");
  }

  kill(): void {
    this.#child.kill("SIGKILL");
  }
}

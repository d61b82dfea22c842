/** Runs the product from source under a double of test/framework/systems, in a directory of its own. */
import type { TestContext } from "node:test";
import { type ExecResult, exec } from "../../framework/exec.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { sourceMain, startFromSource } from "../../framework/source-server.ts";
import { imitating, type System } from "../../framework/systems/imitate.ts";
import { TestClient } from "../../framework/test-client.ts";

export interface Started {
  readonly server: ServerProcess;
  readonly client: TestClient;
}

export class ImitatedHost {
  readonly dir: string;
  readonly env: NodeJS.ProcessEnv;
  readonly #test: TestContext;

  /** The servers are killed when `test` ends. */
  constructor(system: System, test: TestContext) {
    this.dir = scratchDir(system);
    this.env = { ...cleanEnvironment(), ...imitating(system) };
    this.#test = test;
  }

  /** Starts the member whose data is in `dir`. `wrapper` is a command that runs its arguments. */
  async start(wrapper: readonly string[] = []): Promise<Started> {
    const [binary, ...leadingArgs] = [...wrapper, process.execPath, sourceMain];
    return this.#whenReady(await ServerProcess.start({ binary, leadingArgs, dir: this.dir, env: this.env }));
  }

  /** Starts the same member without the double. */
  async startOnLinux(): Promise<Started> {
    return this.#whenReady(await startFromSource({ dir: this.dir }));
  }

  async #whenReady(server: ServerProcess): Promise<Started> {
    this.#test.after(() => server.kill());
    await server.ready(undefined, 50);
    return { server, client: new TestClient(server.url) };
  }

  run(...args: string[]): Promise<ExecResult> {
    return exec(process.execPath, [sourceMain, ...args], { env: this.env });
  }
}

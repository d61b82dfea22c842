/** What a scenario is, and what it runs on. */
import assert from "node:assert/strict";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import type { Image } from "../../framework/containers/images.ts";
import { mustExec } from "../../framework/exec.ts";
import type { Engine } from "./engine.ts";

/** Everything that needs the network, and is therefore prepared outside the private host. */
export interface Setup {
  readonly dir: string;
  readonly filter: string;
  readonly images: { readonly etcd: Image; readonly etclite: Image };
  readonly releasedImage: Image;
  /** The paths of etcd's own client and of Node. */
  readonly etcdctl: string;
  readonly node: string;
  /** A directory in which Testcontainers' etcd module is installed. */
  readonly testcontainersProject: string;
}

export interface Scenario {
  readonly name: string;
  /** Why the scenario does not apply to etcd's image. */
  readonly etcliteOnly?: string;
  run(site: ScenarioContainers): Promise<void>;
}

/** The flags with which a single member accepts clients from outside its container. */
export const listenOnAll =
  "--listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://localhost:2379";

/** An engine without containers, the image under test, and an empty directory. */
export class ScenarioContainers {
  readonly setup: Setup;
  readonly engine: Engine;
  readonly image: Image;
  readonly dir: string;

  constructor(setup: Setup, engine: Engine, image: Image, dir: string) {
    this.setup = setup;
    this.engine = engine;
    this.image = image;
    this.dir = dir;
  }

  get isEtclite(): boolean {
    return this.image === this.setup.images.etclite;
  }

  /** Starts a container from the image. `options` are those of `docker run`. */
  async start(container: string, options: string, command: string): Promise<void> {
    await this.engine.run(`run --detach --name=${container} ${options} ${this.image.name} ${command}`);
  }

  /** Runs etcd's etcdctl on the host against a container, and returns its trimmed output. */
  async ctl(container: string, line: string): Promise<string> {
    const endpoint = `--endpoints=${await this.engine.addressOf(container)}:2379`;
    return (await mustExec(this.setup.etcdctl, [endpoint, ...line.split(" ")])).stdout.trim();
  }

  /**
   * Waits until each container has accepted a write. The limit is far below the 600 s for which Docker's DNS
   * responses may be cached.
   */
  async untilWritable(...containers: readonly string[]): Promise<void> {
    for (const container of containers) {
      const accepts = async () => (await this.ctl(container, "--command-timeout=2s put probe 1")) === "OK";
      await eventually(`${container} accepts a write`, accepts, { retryOnError: true, timeoutMs: 40_000 });
    }
  }

  async assertValue(container: string, key: string, expected: string): Promise<void> {
    assert.equal(await this.ctl(container, `get ${key} --print-value-only`), expected);
  }

  /** Stops a server as `docker stop` does, and asserts that it was not killed. */
  async stop(container: string): Promise<void> {
    await this.engine.run(`stop --time=30 ${container}`);
    assert.equal(await this.engine.exitOf(container), 0);
  }
}

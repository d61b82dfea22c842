/** The reader's real cluster, which no example may reach. It is open, so that an accident succeeds. */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { listIfExists } from "../../../../src/runtime/files/exists.ts";
import { mustExec } from "../../../framework/exec.ts";
import { type ServerOptions, ServerProcess } from "../../../framework/server-process.ts";

/** Together, these show any write, compaction, or change of the members or of authentication. */
const stateCommands = ["endpoint hashkv -w json", "member list", "auth status", "lease list", "alarm list"];

export class Production {
  readonly #server: ServerProcess;
  readonly #options: ServerOptions;
  #initialState = "";

  private constructor(server: ServerProcess, options: ServerOptions) {
    this.#server = server;
    this.#options = options;
  }

  static async start(options: ServerOptions): Promise<Production> {
    const production = new Production(await ServerProcess.ready(options), options);
    await production.#writeContext();
    await production.#ctl("put greeting precious");
    production.#initialState = await production.#state();
    return production;
  }

  /** The variable that makes this cluster the current context. */
  get contextEnv(): NodeJS.ProcessEnv {
    return { XDG_CONFIG_HOME: this.#configDir };
  }

  /** What else the shell of this cluster's operator may have. */
  get operatorEnv(): NodeJS.ProcessEnv {
    return {
      ETCDCTL_ENDPOINTS: this.#server.url,
      ETCDCTL_USER: "root:secret",
      ETCD_BACKUP_TO: this.#backupDir,
    };
  }

  async assertUnchanged(): Promise<void> {
    assert.equal(await this.#state(), this.#initialState);
    assert.ok(!existsSync(this.#backupDir), "a server has written to the cluster's backup target");
  }

  async stop(): Promise<void> {
    await this.#server.stop(5_000);
  }

  get #configDir(): string {
    return join(this.#options.dir, "config");
  }

  get #backupDir(): string {
    return join(this.#options.dir, "backups");
  }

  async #writeContext(): Promise<void> {
    const contexts = {
      "current-context": "production",
      contexts: { production: { endpoints: [this.#server.url] } },
    };
    mkdirSync(join(this.#configDir, "etclite"), { recursive: true });
    writeFileSync(join(this.#configDir, "etclite/ctl.yaml"), JSON.stringify(contexts));

    // pip and Go find their mirrors in the same directory.
    const realDir = join(homedir(), ".config");
    for (const name of await listIfExists(realDir)) {
      if (name !== "etclite") symlinkSync(join(realDir, name), join(this.#configDir, name));
    }
  }

  async #state(): Promise<string> {
    const outputs = await Promise.all(stateCommands.map((command) => this.#ctl(command)));
    return outputs.join("");
  }

  /** It connects through the context, which proves that a page's commands could. */
  async #ctl(command: string): Promise<string> {
    const words = ["ctl", "--command-timeout=30s", ...command.split(" ")];
    const { stdout } = await mustExec(this.#options.binary, words, { env: this.contextEnv });
    return stdout;
  }
}

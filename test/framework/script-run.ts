/** Extracts commands from the documentation and runs them in a shell. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { closeSync, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { repository } from "./paths.ts";

/** Returns the contents of the `sh` blocks between `<!-- NAME: begin -->` and `<!-- NAME: end -->`. */
export function commandsOf(path: string, name: string): string {
  const text = readFileSync(join(repository, path), "utf8");
  const marked = text.split(`<!-- ${name}: begin -->`)[1]?.split(`<!-- ${name}: end -->`)[0];
  assert.ok(marked, `${path} has no marked section ${name}`);
  const blocks = [...marked.matchAll(/^```sh\n([\s\S]*?)^```$/gm)].map(([, lines]) => lines);
  assert.ok(blocks.length > 0);
  return blocks.join("\n");
}

interface ScriptEnd {
  readonly status: number | null;
  readonly output: string;
  readonly tookMs: number;
}

/** Runs a script with `sh -e` in its own process group, which includes the servers that the script starts. */
export class ScriptRun {
  readonly ended: Promise<ScriptEnd>;
  readonly #child: ReturnType<typeof spawn>;
  readonly #onExit = () => this.#kill("SIGKILL");

  /** `env` replaces the entire environment. */
  constructor(script: string, cwd: string, env: NodeJS.ProcessEnv) {
    const log = join(cwd, "output.log");
    const output = openSync(log, "w");
    const startedMs = performance.now();
    const child = spawn("sh", ["-e", "-c", `${script}\n`], {
      cwd,
      detached: true,
      env,
      stdio: ["ignore", output, output],
    });
    closeSync(output);
    this.#child = child;
    process.once("exit", this.#onExit);
    this.ended = new Promise((resolve, reject) => {
      child.once("error", reject);
      // "close" would not fire, because the servers keep the output open. The shell's output is already in
      // the file.
      child.once("exit", (status) => {
        resolve({ status, output: readFileSync(log, "utf8"), tookMs: performance.now() - startedMs });
      });
    });
    this.ended.catch(() => undefined);
  }

  async end(): Promise<void> {
    process.removeListener("exit", this.#onExit);
    this.#kill("SIGTERM");
    const endMs = performance.now() + 10_000;
    while (this.#kill(0)) {
      if (performance.now() > endMs) this.#kill("SIGKILL");
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }

  /** Signals the process group. Returns false if it no longer exists. */
  #kill(signal: NodeJS.Signals | 0): boolean {
    try {
      process.kill(-this.#child.pid!, signal);
      return true;
    } catch {
      return false;
    }
  }
}

/** The servers of these tests: etclite, or the etcd in ETCD_PROGRAM, which the `provisioning` suite sets. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { type CtlResult, type CtlRunOptions, ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { sourceCommand } from "../../framework/source-server.ts";

export const timeout = 300_000;

export function startCluster(size: number, ...flags: string[]): Promise<Cluster> {
  const options = { size, dir: scratchDir("provisioning"), binary: process.env["ETCD_PROGRAM"] };
  return Cluster.start({ ...options, flags: ["--bcrypt-cost=4", ...flags] });
}

/** `etclite ctl` with the flags of one cluster and user. */
export class Ctl {
  readonly #flags: readonly string[];

  constructor(...flags: string[]) {
    this.#flags = ["--command-timeout=20s", "--dial-timeout=20s", ...flags];
  }

  static of({ urls }: Cluster): Ctl {
    return new Ctl(`--endpoints=${urls.join()}`);
  }

  with(...flags: string[]): Ctl {
    return new Ctl(...this.#flags, ...flags);
  }

  /** `line` is split at its spaces. */
  try(line: string, options?: CtlRunOptions): Promise<CtlResult> {
    return ctl([...this.#flags, ...line.split(" ")], options);
  }

  async run(line: string, options?: CtlRunOptions): Promise<string> {
    const { status, out, err } = await this.try(line, options);
    assert.equal(status, 0, `${line}: ${err}`);
    return out;
  }

  /** Runs a process and blocks, so that an import in this process cannot continue meanwhile. */
  runBlocking(line: string): void {
    const { binary, leadingArgs = [] } = sourceCommand();
    execFileSync(binary, [...leadingArgs, "ctl", ...this.#flags, ...line.split(" ")], {
      env: cleanEnvironment(),
    });
  }

  import(content: unknown, flags = ""): Promise<string> {
    return this.run(`import - ${flags}`.trim(), { input: inputOf(content) });
  }

  /** Asserts that an import fails with `problem`, and changes no key. */
  async refuses(content: unknown, flags: string, problem: RegExp, observer: Ctl = this): Promise<void> {
    const before = await observer.revision();
    const { status, out, err } = await this.try(`import - ${flags}`.trim(), { input: inputOf(content) });
    assert.match(err, problem);
    assert.notEqual(status, 0);
    assert.equal(out, "");
    assert.equal(await observer.revision(), before);
  }

  async revision(): Promise<number> {
    return JSON.parse(await this.run("get absent -w json")).header.revision;
  }

  async grantLease(): Promise<string> {
    return (await this.run("lease grant 600")).split(" ")[1]!;
  }
}

export const inputOf = (content: unknown): string =>
  typeof content === "string" ? content : JSON.stringify(content);

/** Returns a sorted list of entries. */
export const entries = (prefix: string, count: number, value = "v"): { key: string; value: string }[] =>
  Array.from({ length: count }, (_, at) => ({ key: prefix + String(at).padStart(5, "0"), value }));

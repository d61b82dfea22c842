/** Runs etcdctl against the server under test. */

import assert from "node:assert/strict";
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import { type ExecResult, exec, killOnExit, lineSplitter } from "../../../framework/exec.ts";
import type { Report } from "../../../framework/report.ts";
import { cleanEnvironment, type ServerProcess } from "../../../framework/server-process.ts";

/** The dependencies of a group of checks. */
export interface CtlContext {
  readonly ctl: Ctl;
  readonly server: ServerProcess;
  readonly report: Report;
}

export interface JsonHeader {
  readonly header: {
    readonly cluster_id: number;
    readonly member_id: number;
    readonly revision?: number;
    readonly raft_term: number;
  };
}

export interface JsonKv {
  readonly key: string;
  readonly value?: string;
  readonly create_revision: number;
  readonly mod_revision: number;
  readonly version: number;
  readonly lease?: number;
}

export class Ctl {
  readonly #binary: string;
  readonly #endpoint: string;

  readonly #flags: readonly string[];

  /** `flags`, such as the TLS flags, are added to every call. */
  constructor(binary: string, endpoint: string, flags: readonly string[] = []) {
    this.#binary = binary;
    this.#endpoint = endpoint;
    this.#flags = [`--endpoints=${endpoint}`, ...flags];
  }

  get endpoint(): string {
    return this.#endpoint;
  }

  /** Runs etcdctl and returns the result regardless of its exit status. */
  run(args: readonly string[], options: { input?: string; timeoutMs?: number } = {}): Promise<ExecResult> {
    return exec(this.#binary, [...this.#flags, ...args], {
      env: cleanEnvironment(),
      timeoutMs: options.timeoutMs ?? 20_000,
      ...(options.input === undefined ? {} : { input: options.input }),
    });
  }

  /** Runs etcdctl, asserts that it succeeds, and returns its stdout. */
  async ok(args: readonly string[], options: { input?: string; timeoutMs?: number } = {}): Promise<string> {
    const result = await this.run(args, options);
    assert.equal(result.status, 0, `etcdctl ${args.join(" ")}: status ${result.status}\n${result.stderr}`);
    return result.stdout;
  }

  /** Like `ok`, but splits stdout into lines. */
  async lines(
    args: readonly string[],
    options: { input?: string; timeoutMs?: number } = {},
  ): Promise<string[]> {
    const output = await this.ok(args, options);
    return output === "" ? [] : output.replace(/\n$/, "").split("\n");
  }

  async json<T = JsonHeader>(args: readonly string[], options: { input?: string } = {}): Promise<T> {
    return JSON.parse(await this.ok(["-w", "json", ...args], options)) as T;
  }

  /** Asserts that etcdctl fails with the given `Error:` line and, if specified, exit status. */
  async fails(
    args: readonly string[],
    error: string | RegExp,
    status?: number,
    input?: string,
  ): Promise<void> {
    const result = await this.run(args, input === undefined ? {} : { input });
    const line = result.stderr.split("\n").findLast((text) => text.startsWith("Error: "));
    assert.notEqual(result.status, 0, `etcdctl ${args.join(" ")} should have failed`);
    if (typeof error === "string") assert.equal(line, `Error: ${error}`, result.stderr);
    else assert.match(line ?? "", error, result.stderr);
    if (status !== undefined) assert.equal(result.status, status);
  }

  /** Puts a key and returns the new revision. */
  async put(key: string, value: string, ...options: string[]): Promise<number> {
    const response = await this.json(["put", ...options, "--", key, value]);
    return response.header.revision as number;
  }

  async kvs(args: readonly string[]): Promise<JsonKv[]> {
    return (await this.json<{ kvs?: JsonKv[] }>(["get", ...args])).kvs ?? [];
  }

  /** Starts a long-running command, such as a watch. */
  start(args: readonly string[]): RunningCtl {
    return new RunningCtl(this.#binary, [...this.#flags, ...args]);
  }
}

/** An etcdctl process running in the background. */
export class RunningCtl {
  readonly lines: string[] = [];
  stderr = "";
  readonly exited: Promise<number | null>;
  readonly #child: ChildProcessWithoutNullStreams;

  constructor(binary: string, args: readonly string[]) {
    this.#child = spawn(binary, args, { env: cleanEnvironment() });
    killOnExit(this.#child);
    const splitter = lineSplitter((line) => this.lines.push(line));
    this.#child.stdout.on("data", (chunk: Buffer) => splitter.push(chunk));
    this.#child.stderr.on("data", (chunk: Buffer) => {
      this.stderr += chunk.toString();
    });
    this.exited = new Promise((resolve) => this.#child.once("close", resolve));
  }

  type(text: string): void {
    this.#child.stdin.write(text);
  }

  /** Waits until at least `count` lines have been printed in total. */
  async waitForLines(count: number): Promise<string[]> {
    await eventually(`etcdctl printed ${count} lines`, () => this.lines.length >= count).catch((error) => {
      throw new Error(`${error.message}; it printed ${JSON.stringify(this.lines)} and ${this.stderr}`);
    });
    return this.lines;
  }

  async stop(signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    this.#child.kill(signal);
    await this.exited;
  }
}

export const base64 = (text: string): string => Buffer.from(text).toString("base64");
export const text = (encoded: string | undefined): string => Buffer.from(encoded ?? "", "base64").toString();

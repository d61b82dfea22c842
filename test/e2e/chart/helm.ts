/** Runs Helm on this repository's chart. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { parseAllDocuments } from "yaml";
import type { KubeObject } from "../../compat/kubernetes/kube-client.ts";
import { type ExecResult, exec } from "../../framework/exec.ts";
import { repository } from "../../framework/paths.ts";

export const chartDir = join(repository, "deploy", "helm", "etclite");

/** Chart values, structured like values.yaml. */
export type Values = Readonly<Record<string, unknown>>;

export class Helm {
  readonly #binary: string;
  readonly #home: string;

  /** `home` is the directory for Helm's state. */
  constructor(binary: string, home: string) {
    this.#binary = binary;
    this.#home = home;
  }

  /** Runs a command that takes no values. */
  plain(args: readonly string[], input = ""): Promise<ExecResult> {
    return exec(this.#binary, args, { env: { HOME: this.#home, PATH: process.env["PATH"] }, input });
  }

  /** Runs a command with values. */
  run(args: readonly string[], values: Values): Promise<ExecResult> {
    return this.plain([...args, "--values=-"], JSON.stringify(values)); // JSON is valid YAML
  }

  lint(values: Values): Promise<ExecResult> {
    return this.run(["lint", "--strict", chartDir], values);
  }

  /**
   * The objects that `helm template ARGS` renders; by default, the release `etclite` in the namespace
   * `default`.
   */
  async objects(values: Values, args: readonly string[] = ["etclite", chartDir]): Promise<KubeObject[]> {
    const { status, stdout, stderr } = await this.run(["template", ...args], values);
    assert.equal(status, 0, stderr);
    // Go's YAML parser, which Kubernetes uses, reads 0440 as octal, as in YAML 1.1.
    return parseAllDocuments(stdout, { version: "1.1" }).flatMap((document) => {
      assert.deepEqual(document.errors, []);
      const object = document.toJS() as KubeObject | null;
      return object === null ? [] : [object];
    });
  }

  /** Returns the notes that Helm prints after an installation. */
  async notes(values: Values): Promise<string> {
    const args = ["install", "etclite", chartDir, "--dry-run=client"];
    const { status, stdout, stderr } = await this.run(args, values);
    assert.equal(status, 0, stderr);
    return stdout.slice(stdout.indexOf("\nNOTES:\n") + 8);
  }
}

export function find(objects: readonly KubeObject[], kind: string, name: string): KubeObject {
  const found = objects.find((object) => object.kind === kind && object.metadata.name === name);
  assert.ok(found, `there is no ${kind} ${name}`);
  return found;
}

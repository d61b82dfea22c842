/** Tells the operator that the configuration file no longer has the settings that are in effect. */
import { stat } from "node:fs/promises";
import { isDeepStrictEqual } from "node:util";
import { entries, type FieldName } from "../../config/config.ts";
import type { Environment } from "../../config/environment.ts";
import type { Clock } from "../../lib/clock.ts";
import { errnoMessage } from "../../lib/errno-message.ts";
import { waitAtMost } from "../../lib/wait-at-most.ts";
import { readText } from "../../runtime/files/read-user-file.ts";

/** The configuration file as the start has read it. */
export interface LoadedFile {
  readonly path: string;
  readonly text: string;
  readonly variables: Environment;
}

/** A file on a share that does not respond must not delay a status report. */
const readWaitMs = 500;
const namedKeysMax = 10;

/** These settings only take part in a start, so a running member has no use for their new values. */
const startFields: readonly FieldName[] = [
  "initialCluster",
  "initialClusterState",
  "forceNewCluster",
  "seedFile",
];

export class EditedConfig {
  readonly #loaded: LoadedFile;
  readonly #clock: Pick<Clock, "after">;
  #comparedText: string | undefined;
  #notice: string | undefined;
  #reading: Promise<void> | undefined;

  private constructor(loaded: LoadedFile, clock: Pick<Clock, "after">) {
    this.#loaded = loaded;
    this.#clock = clock;
    this.#comparedText = loaded.text;
  }

  /** Resolves to undefined unless the file can be read again, which a pipe cannot. */
  static async of(loaded: LoadedFile, clock: Pick<Clock, "after">): Promise<EditedConfig | undefined> {
    const stats = await stat(loaded.path).catch(() => undefined);
    return stats?.isFile() ? new EditedConfig(loaded, clock) : undefined;
  }

  /** As of the last `refresh`. Every user can read them, so they contain no value from the file. */
  get notices(): string[] {
    return this.#notice === undefined ? [] : [this.#notice];
  }

  /** Reads the file again. It never rejects. */
  refresh(): Promise<void> {
    this.#reading ??= this.#read().finally(() => {
      this.#reading = undefined;
    });
    return waitAtMost(this.#clock, readWaitMs, this.#reading);
  }

  async #read(): Promise<void> {
    const { path } = this.#loaded;
    try {
      const text = await readText(path);
      if (text !== this.#comparedText) this.#notice = await describeEdit(this.#loaded, text);
      this.#comparedText = text;
    } catch (error) {
      this.#notice = `cannot read ${path}, which the next start needs: ${errnoMessage(error)}`;
      this.#comparedText = undefined;
    }
  }
}

async function describeEdit(loaded: LoadedFile, text: string): Promise<string | undefined> {
  const { path, variables } = loaded;
  const { readYamlSettings } = await import("../../config/yaml-file.ts");
  const valuesOf = (content: string) => readYamlSettings(content, path, { variables }).plain;

  const before = valuesOf(loaded.text);
  let after: typeof before;
  try {
    after = valuesOf(text);
  } catch {
    return `${path} has changed since the start, and this process cannot load it: run "etclite check-config --config-file ${path}" before a restart`;
  }

  const keys = entries
    .filter(([field]) => !startFields.includes(field))
    .filter(([field]) => !isDeepStrictEqual(before.get(field), after.get(field)))
    .map(([, { yaml, flag }]) => yaml ?? flag);
  if (keys.length === 0) return undefined;

  const named = [...keys.slice(0, namedKeysMax), ...(keys.length > namedKeysMax ? ["and others"] : [])];
  return `${path} has changed since the start (${named.join(", ")}); restart the member to apply it`;
}

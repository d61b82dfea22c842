/** Test helpers that load settings from in-memory arguments, variables and files. */
import type { Config, Notice } from "../config.ts";
import { type ConfigSources, type Loaded, loadConfig } from "../load.ts";

export interface LoadInput {
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Files by path. */
  readonly files?: Readonly<Record<string, string>>;
  readonly defaultHost?: string;
}

export function load({ args = [], env = {}, files = {}, defaultHost }: LoadInput): Promise<Loaded> {
  const sources: ConfigSources = {
    args,
    env,
    readFile(path) {
      const text = files[path];
      if (text === undefined) throw Object.assign(new Error("no such file"), { code: "ENOENT" });
      return text;
    },
    defaultHost: () => defaultHost,
  };
  return loadConfig(sources);
}

export async function loadValid(given: LoadInput): Promise<{ config: Config; notices: readonly Notice[] }> {
  const loaded = await load(given);
  if (loaded.kind !== "config") throw new Error(`expected settings, got ${JSON.stringify(loaded)}`);
  return loaded;
}

/** Loads settings from a file with these contents. */
export const loadYaml = (text: string): Promise<{ config: Config; notices: readonly Notice[] }> =>
  loadValid({ args: ["--config-file", "c.yml"], files: { "c.yml": text } });

/** Loads invalid settings and returns the exit status and the error message. */
export async function loadInvalid(given: LoadInput): Promise<{ status: number; error: string }> {
  const loaded = await load(given);
  if (loaded.kind === "usage") return { status: 2, error: loaded.message };
  if (loaded.kind !== "invalid") throw new Error(`expected invalid settings, got ${loaded.kind}`);
  const line = loaded.notices.find((notice) => notice.message === "failed to verify flags");
  return {
    status: loaded.exitStatus,
    error: String(line?.fields?.["error"] ?? loaded.notices.at(-1)?.message),
  };
}

export const loadInvalidYaml = (text: string): Promise<{ status: number; error: string }> =>
  loadInvalid({ args: ["--config-file", "c.yml"], files: { "c.yml": text } });

/** Messages of level "warn". */
export const warnings = (notices: readonly Notice[]): string[] =>
  notices.filter(({ level }) => level === "warn").map(({ message }) => message);

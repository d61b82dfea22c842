/**
 * Test doubles make Bun on Linux behave like another system, in the ways that its documents describe. They
 * replace functions of the runtime, so they need the sources instead of a binary.
 */
import { join } from "node:path";

export const systems = ["macos", "windows"] as const;
export type System = (typeof systems)[number];

export const canImitate: boolean = process.platform === "linux" && "bun" in process.versions;

/** The variables that load a double into a process of Bun, its threads and its children. */
export function imitating(system: System): NodeJS.ProcessEnv {
  return { BUN_OPTIONS: `--preload=${join(import.meta.dirname, `${system}.ts`)}` };
}

/** Called by the double at `path`, in each thread. */
export function becomePlatform(platform: NodeJS.Platform, path: string): void {
  Object.defineProperty(process, "platform", { value: platform });

  const scope = globalThis as unknown as { Worker: new (url: URL | string, options?: object) => object };
  scope.Worker = class extends scope.Worker {
    constructor(url: URL | string, options?: object) {
      super(url, { ...options, preload: [path] });
    }
  };
}

/** Makes `process.getBuiltinModule(name)` return the module with `changes`. */
export function changeBuiltin(name: string, changes: object): void {
  const load = process.getBuiltinModule;
  const changed = { ...load(name), ...changes };
  process.getBuiltinModule = ((id: string) => (id === name ? changed : load(id))) as typeof load;
}

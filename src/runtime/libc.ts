/**
 * FFI calls into the C library, for the few operations that no runtime provides. Available on Bun and Deno,
 * but not on Node or Windows.
 */

/** The C types used here, by their names in Bun's and Deno's `dlopen`. */
type CType = "i32" | "u32" | "u64" | "buffer";
export interface CFunction {
  readonly parameters: readonly CType[];
  readonly result: "i32" | "i64";
}
export type CFunctions<Name extends string> = Record<Name, (...args: (number | Uint8Array)[]) => number>;

/** Library names for macOS, glibc and musl (whose name depends on the architecture). */
const libraryNames = (): string[] =>
  process.platform === "darwin"
    ? ["libSystem.B.dylib"]
    : ["libc.so.6", `libc.musl-${process.arch === "arm64" ? "aarch64" : "x86_64"}.so.1`, "libc.so"];

/** Binds the given functions. Returns undefined if the C library cannot be called. */
export async function openLibc<Name extends string>(
  functions: Readonly<Record<Name, CFunction>>,
): Promise<CFunctions<Name> | undefined> {
  return openLibcSync(functions);
}

/** Like `openLibc`, for a caller that cannot wait. */
export function openLibcSync<Name extends string>(
  functions: Readonly<Record<Name, CFunction>>,
): CFunctions<Name> | undefined {
  if (process.platform === "win32") return undefined;
  const open = opener(functions);
  for (const name of libraryNames()) {
    try {
      return open?.(name) as CFunctions<Name> | undefined;
    } catch {
      // Try the next name.
    }
  }
  return undefined;
}

type Raw = (...args: (number | bigint | Uint8Array)[]) => number | bigint;
type Opener = (library: string) => Record<string, (...args: (number | Uint8Array)[]) => number>;

function opener(functions: Readonly<Record<string, CFunction>>): Opener | undefined {
  if ("bun" in process.versions) {
    const { dlopen } = process.getBuiltinModule("bun:ffi") as typeof import("bun:ffi");
    const declared = Object.entries(functions).map(([name, { parameters, result }]) => [
      name,
      { args: parameters.map((type) => (type === "buffer" ? "ptr" : type)), returns: result },
    ]);
    return (library) => wrap(dlopen(library, Object.fromEntries(declared)).symbols, functions);
  }
  const deno = (globalThis as { Deno?: { dlopen?: (name: string, symbols: object) => { symbols: object } } })[
    "Deno"
  ];
  if (!deno?.dlopen) return undefined;
  return (library) => wrap(deno.dlopen!(library, functions).symbols, functions);
}

/** Converts 64-bit integers: Deno requires bigint arguments, and both runtimes return bigint. */
function wrap(symbols: object, functions: Readonly<Record<string, CFunction>>) {
  const wrapped: Record<string, (...args: (number | Uint8Array)[]) => number> = {};
  for (const [name, { parameters }] of Object.entries(functions)) {
    const raw = (symbols as Record<string, Raw>)[name]!;
    wrapped[name] = (...args) =>
      Number(raw(...args.map((arg, at) => (parameters[at] === "u64" ? BigInt(arg as number) : arg))));
  }
  return wrapped;
}

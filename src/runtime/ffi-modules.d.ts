/** The subset of Bun's FFI that etclite uses. Bun's own type declarations are not installed. */

declare module "bun:ffi" {
  export const read: { i32(address: number): number };
  export function dlopen(
    library: string,
    symbols: Readonly<Record<string, { args: readonly string[]; returns: string }>>,
  ): { readonly symbols: Readonly<Record<string, (...args: unknown[]) => number | bigint>> };
}

import type { Backend } from "./backend.ts";
import type { MemoryBackendOptions } from "./memory/memory-backend.ts";
import type { SqliteBackendOptions } from "./sqlite/sqlite-backend.ts";

export type BackendOptions =
  ({ readonly kind: "sqlite" } & SqliteBackendOptions) | ({ readonly kind: "memory" } & MemoryBackendOptions);

/**
 * Loads and opens the configured backend.
 * @throws BackendCorruptError or BackendIoError if the store cannot be opened.
 */
export async function openBackend(options: BackendOptions): Promise<Backend> {
  if (options.kind === "sqlite") {
    const { openSqliteBackend } = await import("./sqlite/sqlite-backend.ts");
    return openSqliteBackend(options);
  }
  const { MemoryBackend } = await import("./memory/memory-backend.ts");
  return new MemoryBackend(options);
}

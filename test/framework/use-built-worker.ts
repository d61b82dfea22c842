/**
 * Preloaded by test/tiers/integration.ts, on Bun. Makes each SQLite backend start its thread from the
 * bytecode in ETCLITE_SQLITE_WORKER, as it does in the binary. A start from source takes about 20 ms more CPU
 * time.
 */
const scope = globalThis as unknown as { Worker: new (url: URL | string, options?: object) => object };
const builtWorker = process.env["ETCLITE_SQLITE_WORKER"]!;

scope.Worker = class extends scope.Worker {
  constructor(url: URL | string, options?: object) {
    const isSqliteWorker = String(url).endsWith("/storage/backend/sqlite/worker.ts");
    super(isSqliteWorker ? builtWorker : url, options);
  }
};

export {};

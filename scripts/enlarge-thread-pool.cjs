// Preloaded by `npm start`. Bun transpiles imported sources in its thread pool, so that pool has its size
// before src/cmd/main.ts runs. `require` transpiles on the calling thread.
void require("../src/runtime/process/thread-pool.ts").enlargeThreadPool();

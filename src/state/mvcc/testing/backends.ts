/** The backends that the model tests run on. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Backend } from "../../../storage/backend/backend.ts";
import { openBackend } from "../../../storage/backend/open.ts";
import { openSqliteBackend } from "../../../storage/backend/sqlite/sqlite-backend.ts";
import { PlainBackend } from "./plain-backend.ts";

export interface BackendUnderTest {
  readonly backend: Backend;
  /** Closes the backend and removes its files. */
  dispose(): Promise<void>;
}

async function sqlite(): Promise<BackendUnderTest> {
  const dir = mkdtempSync(join(tmpdir(), "etclite-mvcc-"));
  // Build the key filter immediately, as a long-running store would have it.
  const backend = await openSqliteBackend({ dir, sync: false, missesBeforeFilter: 0 });
  return {
    backend,
    dispose: async () => {
      await backend.close();
      rmSync(dir, { recursive: true, force: true });
    },
  };
}

async function memory(): Promise<BackendUnderTest> {
  const backend = await openBackend({ kind: "memory", pause: () => Promise.resolve() });
  return { backend, dispose: () => backend.close() };
}

function plain(): Promise<BackendUnderTest> {
  const backend = new PlainBackend();
  return Promise.resolve({ backend, dispose: () => backend.close() });
}

export const backendsUnderTest: Record<string, () => Promise<BackendUnderTest>> = { plain, memory, sqlite };

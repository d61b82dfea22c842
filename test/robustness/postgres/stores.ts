/** Opens log stores for the checks. */
import { silentLogger } from "../../../src/lib/logger.ts";
import type { LogStore } from "../../../src/replication/shared-log/log-store.ts";
import { type OpenLogStoreOptions, openLogStore } from "../../../src/replication/shared-log/open-store.ts";

let schemas = 0;

/** The name of a schema that no other check uses. */
export const newSchema = (): string => `log_${++schemas}`;

/** The default time limit is long enough for a busy machine. */
export const openStore = (url: string, options: Partial<OpenLogStoreOptions> = {}): Promise<LogStore> =>
  openLogStore({ url, passwordFile: "", timeoutMs: 30_000, logger: silentLogger, ...options });

/** Opens the store that `--shared-log` names. */

import { parseSharedLogUrl } from "../../config/shared-log-url.ts";
import type { Logger } from "../../lib/logger.ts";
import type { LogStore } from "./log-store.ts";

export interface OpenLogStoreOptions {
  readonly url: string;
  /** Empty if there is none. */
  readonly passwordFile: string;
  /**
   * Limit for silence while connecting and during a statement. Statements other than `append` and `read` get
   * ten times as long.
   */
  readonly timeoutMs: number;
  readonly logger: Logger;
}

/**
 * Loads the driver and returns a store, which connects on its first call.
 * @throws Error if the URL is invalid, which cannot happen with the URL of a `Config`.
 */
export async function openLogStore(options: OpenLogStoreOptions): Promise<LogStore> {
  const url = parseSharedLogUrl(options.url);
  const { PostgresLogStore } = await import("./postgres/postgres-log-store.ts");
  return new PostgresLogStore({ ...options, url });
}

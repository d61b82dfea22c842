/** `etcdutl mark-restored`: marks a shared log after its database has been restored. */

import { openLogStore } from "../../replication/shared-log/open-store.ts";
import { settleMove } from "../../replication/shared-log/restore.ts";
import { randomU64 } from "../../runtime/random.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import type { CommandCall } from "../flags/command.ts";
import { printResult } from "../flags/print-result.ts";
import { ExitCode, failWith } from "./exit-codes.ts";
import { loggerTo } from "./log-lines.ts";

export async function markRestored(call: CommandCall): Promise<number> {
  const { flags, output } = call;
  const logger = loggerTo(output);
  const [url, passwordFile] = [flags.string("shared-log"), flags.string("shared-log-password-file")];
  try {
    const store = await openLogStore({ url, passwordFile, timeoutMs: 10_000, logger });
    try {
      if ((await store.inspect()) === undefined)
        throw new Error(
          `${store.displayName} has no log: check --shared-log, and restore the database first`,
        );
      await settleMove({ store, clock: systemClock, logger, random64: randomU64 }, () => true);
      printResult(call, { sharedLog: store.displayName }, []);
    } finally {
      await store.close();
    }
    return ExitCode.success;
  } catch (error) {
    return failWith(output, ExitCode.error, error);
  }
}

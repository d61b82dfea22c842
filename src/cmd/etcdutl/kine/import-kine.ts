/** `etclite utl import-kine`: converts kine's database to an etcd snapshot file. */

import { isatty } from "node:tty";
import { humanBytes } from "../../../lib/human-bytes.ts";
import { progressBar } from "../../../lib/progress-bar.ts";
import type { CommandCall, CommandOutput } from "../../flags/command.ts";
import { printResult } from "../../flags/print-result.ts";
import { ExitCode, failWith } from "../exit-codes.ts";
import { loggerTo } from "../log-lines.ts";
import { kineBuckets, type OnProgress } from "./kine-buckets.ts";
import { type KineSource, latestId, readSummary } from "./kine-table.ts";
import { sqliteSource } from "./read-sqlite.ts";
import { writeSnapshot } from "./write-snapshot.ts";

/** Interval of the log lines that replace the progress bar if standard error is not a terminal. */
const progressIntervalMs = 5_000;

export async function importKineCommand(call: CommandCall): Promise<number> {
  const { flags, args, output } = call;
  const [from, to] = [flags.string("from"), flags.string("to")];
  if (from === "" || to === "" || args.length > 0) {
    return failWith(output, ExitCode.badArguments, "import-kine requires --from and --to, and no arguments");
  }
  try {
    await importKine(await sourceOf(from, flags.string("password-file"), output), to, output);
    printResult(call, { path: to }, []);
    return ExitCode.success;
  } catch (error) {
    return failWith(output, ExitCode.error, error);
  }
}

/** `endpoint` is a path, or a URL in the format of kine's `--endpoint`. */
async function sourceOf(endpoint: string, passwordFile: string, output: CommandOutput): Promise<KineSource> {
  const [, scheme, rest = ""] = /^([a-z][a-z0-9+.-]*):\/\/(.*)$/is.exec(endpoint) ?? [];
  if (scheme === undefined) return sqliteSource(endpoint);
  if (scheme === "sqlite") return sqliteSource(rest.replace(/\?.*/s, "") || "db/state.db");
  if (scheme === "postgres" || scheme === "postgresql") {
    const { postgresSource } = await import("./read-postgres.ts");
    return postgresSource(endpoint, passwordFile, loggerTo(output));
  }
  throw new Error(`--from: unsupported scheme ${scheme}://; expected an SQLite file or a postgres:// URL`);
}

/**
 * Writes the snapshot file `to`, and reports progress to `output`.
 * @throws Error with a message for the operator. No file is created in that case.
 */
export async function importKine(source: KineSource, to: string, output: CommandOutput): Promise<void> {
  const logger = loggerTo(output);
  const isTerminal = isatty(2);
  const bar = progressBar({ isTerminal, err: output.err }, "import-kine:");
  await source(async (database) => {
    const summary = await readSummary(database);
    const { revision, compactRevision, rows, ttlsSeconds } = summary;
    const position = { revision, "compact-revision": compactRevision };
    logger.info("importing kine database", { from: database.location, rows, ...position });

    let loggedMs = performance.now();
    const onProgress: OnProgress = (pass, done) => {
      bar.at(done, rows, pass);
      if (isTerminal) return;

      const isDue = done >= rows || performance.now() - loggedMs >= progressIntervalMs;
      if (!isDue) return;
      loggedMs = performance.now();
      logger.info(`${pass} rows`, { done, total: rows });
    };

    const buckets = kineBuckets(database, summary, onProgress);
    const checkUnchanged = () => rejectIfWritten(source, database.location, revision);
    const bytes = await writeSnapshot(to, buckets, checkUnchanged).finally(() => bar.end());

    const written = { path: to, size: humanBytes(bytes), ...position, leases: ttlsSeconds.length };
    logger.info("imported kine database", written);
  });
}

/**
 * A snapshot of a running kine would lack its later writes, and the new cluster would reuse their revisions.
 */
async function rejectIfWritten(source: KineSource, location: string, revision: number): Promise<void> {
  const latest = await source(latestId);
  if (latest <= revision) return;
  throw new Error(
    `${location} advanced from revision ${revision} to ${latest} during the import; ` +
      "stop kine, or every k3s server, and try again",
  );
}

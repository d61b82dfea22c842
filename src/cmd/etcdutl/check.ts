/**
 * `etclite utl check`: verifies a data directory without modifying it, and reports its problems and what a
 * start would do.
 */

import { isatty } from "node:tty";
import { type DirReport, inspectDir } from "../../datadir/offline/inspect.ts";
import { lockStopped, takeInventoryOfStopped } from "../../datadir/offline/open-stopped.ts";
import { printableLines } from "../../lib/printable.ts";
import { progressBar } from "../../lib/progress-bar.ts";
import { DirInUseError } from "../../runtime/files/dir-lock.ts";
import type { CommandCall } from "../flags/command.ts";
import { describeStart, type StartDescription } from "./describe-start.ts";
import { ExitCode, failWith } from "./exit-codes.ts";
import { readSettings } from "./member-settings.ts";

export async function check({ flags, args, output }: CommandCall): Promise<number> {
  const format = flags.string("write-out");
  if (format !== "simple" && format !== "json") {
    return failWith(output, ExitCode.badFeature, `${format} not supported as output format`);
  }
  try {
    const { config } = await readSettings("check", { flags, args });
    const dirs = { dataDir: config.dataDir, walDir: config.walDir || undefined };
    const locked = await lockStopped(dirs.dataDir, dirs.walDir, flags.durationMs("timeout")).catch(
      async (error) => {
        if (error instanceof DirInUseError) throw error;
        const start = await describeStart(await takeInventoryOfStopped(dirs), config);
        output.out(format === "json" ? `${JSON.stringify({ start })}\n` : `${startLine(start)}\n`);
        throw error;
      },
    );
    try {
      const bar = progressBar({ isTerminal: isatty(2), err: output.err }, "checking");
      const { report, database } = await inspectDir(locked, (what, done, total) =>
        bar.at(done, total, what),
      ).finally(() => bar.end());
      const start = await describeStart(locked.found, config, { report, database });
      output.out(format === "json" ? `${JSON.stringify({ ...report, start })}\n` : textOf(report, start));
      return report.problems.length === 0 ? ExitCode.success : ExitCode.error;
    } finally {
      locked.release();
    }
  } catch (error) {
    return failWith(output, ExitCode.error, error);
  }
}

const startLine = ({ action, reason }: StartDescription): string => `start: ${action}: ${reason}`;

function textOf({ log, store, notes, problems }: DirReport, start: StartDescription): string {
  const lines: string[] = [];
  if (log) {
    const { dir, segments, entries, firstIndex, lastIndex, lastTerm, commit } = log;
    const range = entries === 0 ? `after entry ${lastIndex}` : `from ${firstIndex} to ${lastIndex}`;
    lines.push(
      `log: ${dir}: ${segments} segments, ${entries} entries, ${range} of term ${lastTerm}, committed up to ${commit}`,
    );
  }
  if (store) {
    const { file, keys, versions, revision, compactRevision, appliedIndex } = store;
    lines.push(
      `store: ${file}: ${keys} keys, ${versions} versions, revision ${revision}, compacted up to ` +
        `${compactRevision}, applied up to entry ${appliedIndex}`,
    );
  }
  for (const note of notes) lines.push(`note: ${note}`);
  for (const problem of problems) lines.push(`problem: ${problem}`);
  lines.push(startLine(start));
  const count = problems.length;
  lines.push(count === 0 ? "no problems found" : `${count} ${count === 1 ? "problem" : "problems"} found`);
  return printableLines(lines);
}

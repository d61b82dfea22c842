/** `etclite utl check`: verifies a data directory without modifying it, and reports problems per file. */

import { progressBar } from "../../lib/progress-bar.ts";
import { type DirReport, inspectDir } from "../../server/datadir/inspect.ts";
import { lockStopped } from "../../server/datadir/open-stopped.ts";
import type { CommandCall } from "../flags/command.ts";
import { ExitCode, failWith } from "./exit-codes.ts";

export async function check({ flags, output }: CommandCall): Promise<number> {
  const [dataDir, walDir] = [flags.string("data-dir"), flags.string("wal-dir")];
  const format = flags.string("write-out");
  if (format !== "simple" && format !== "json") {
    return failWith(output, ExitCode.badFeature, `${format} not supported as output format`);
  }
  try {
    const { store, paths, isCache, release } = await lockStopped(
      dataDir,
      walDir || undefined,
      flags.durationMs("timeout"),
    );
    try {
      const bar = progressBar({ isTerminal: process.stderr.isTTY === true, err: output.err }, "checking");
      const report = await inspectDir({ store, isCache, ...paths }, (what, done, total) =>
        bar.at(done, total, what),
      ).finally(() => bar.end());
      output.out(format === "json" ? `${JSON.stringify(report)}\n` : textOf(report));
      return report.problems.length === 0 ? ExitCode.success : ExitCode.error;
    } finally {
      release();
    }
  } catch (error) {
    return failWith(output, ExitCode.error, error);
  }
}

function textOf({ log, store, notes, problems }: DirReport): string {
  const lines: string[] = [];
  if (log) {
    const { dir, segments, entries, firstIndex, lastIndex, lastTerm, commit } = log;
    lines.push(
      `log: ${dir}: ${segments} segments, ${entries} entries, from ${firstIndex} to ${lastIndex} of term ${lastTerm}, ` +
        `committed up to ${commit}`,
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
  const count = problems.length;
  lines.push(count === 0 ? "no problems found" : `${count} ${count === 1 ? "problem" : "problems"} found`);
  return `${lines.join("\n")}\n`;
}

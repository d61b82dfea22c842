/** `etclite utl backups`: lists the recovery points of a backup, verifies its files, and removes replaced histories. */
import { type Catalog, listErrorsOf, readCatalog } from "../../../backup/catalog.ts";
import { bytesOf } from "../../../backup/histories.ts";
import type { RecoveryPoint } from "../../../backup/names.ts";
import { openTarget } from "../../../backup/open-target.ts";
import { timeText } from "../../../backup/plan-restore.ts";
import { replacedHistories } from "../../../backup/replaced-histories.ts";
import type { BackupTarget } from "../../../backup/target.ts";
import { describeWriter, linkToJson } from "../../../backup/timeline-file.ts";
import { humanBytes } from "../../../lib/human-bytes.ts";
import { textTable } from "../../../lib/text-table.ts";
import type { CommandCall, CommandOutput } from "../../flags/command.ts";
import { ExitCode, failWith } from "../exit-codes.ts";
import { describeReplaced, removeReplaced } from "./remove-replaced.ts";
import { verifyBackup } from "./verify-backup.ts";

const printers: Readonly<Record<string, (catalog: Catalog, target: BackupTarget) => string>> = {
  simple: simpleText,
  json: (catalog) => `${JSON.stringify(toJson(catalog))}\n`,
  table: tables,
};

export async function backups({ flags, args, output }: CommandCall): Promise<number> {
  if (args.length > 0) {
    return failWith(
      output,
      ExitCode.badArguments,
      `unknown argument "${args[0]}": specify the backup with --from`,
    );
  }
  const print = printers[flags.string("write-out")];
  if (print === undefined) {
    return failWith(
      output,
      ExitCode.badFeature,
      "unsupported output format: simple, table or json was expected",
    );
  }
  try {
    const target = await openTarget(
      flags.string("from"),
      flags.string("key-file"),
      flags.bool("allow-plaintext"),
    );
    // A script expects nothing but the list on stdout.
    const report = flags.string("write-out") === "json" ? output.err : output.out;
    if (flags.bool("remove-replaced")) await removeReplaced(target, (line) => report(`${line}\n`));

    const catalog = await readCatalog(target, { mayBlock: true });
    output.out(print(catalog, target));
    if (flags.bool("verify")) return await verify(target, catalog, output);
    for (const { infoError } of catalog.timelines.values())
      if (infoError) output.err(`Corrupt: ${infoError}\n`);
    const [listError] = listErrorsOf(catalog.timelines.values());
    return listError
      ? failWith(output, ExitCode.error, `the list is incomplete: ${listError}`)
      : ExitCode.success;
  } catch (error) {
    return failWith(output, ExitCode.error, error);
  }
}

async function verify(target: BackupTarget, catalog: Catalog, output: CommandOutput): Promise<ExitCode> {
  const { files, badFiles, deletedFiles, omissions, keyErrors } = await verifyBackup(
    target,
    catalog,
    (line) => output.err(`${line}\n`),
  );
  if (badFiles > 0)
    return failWith(output, ExitCode.error, `${badFiles} of ${files} files are corrupt or unreadable`);
  if (keyErrors.size > 0) return failWith(output, ExitCode.error, [...keyErrors].join("\n"));
  if (omissions > 0) return failWith(output, ExitCode.error, "files are missing");
  const deleted = deletedFiles > 0 ? `, and ${deletedFiles} were deleted during the check` : "";
  output.err(`All ${files} files are intact${deleted}.\n`);
  return ExitCode.success;
}

function simpleText(catalog: Catalog, target: BackupTarget): string {
  const histories = catalog.histories.filter(({ windows }) => windows.length > 0);
  if (histories.length === 0) return `${target.location} has no recovery points.\n`;
  const lines = histories.flatMap(({ tip, windows }) =>
    windows.flatMap((window, at) => {
      const { from, to, snapshots } = window;
      const gap = at > 0 ? [`  gap between ${timeText(windows[at - 1]!.to)} and ${timeText(from)}`] : [];
      const files = [...snapshots, ...window.segments.map(({ first }) => first)];
      const keyIds = new Set(files.map(({ timeline }) => catalog.timelines.get(timeline)?.info?.keyId));
      const keys = [...keyIds].map((id) => (id === undefined ? "plaintext" : `key ${id}`)).join(" and ");
      const facts = [
        `revisions ${from.revision} to ${to.revision}`,
        `${snapshots.length} ${snapshots.length === 1 ? "snapshot" : "snapshots"}`,
        humanBytes(bytesOf(window)),
        ...(tip.info ? [describeWriter(tip.info)] : []),
        ...(keys === "plaintext" ? [] : [keys]),
        ...(histories.length > 1 ? [`timeline ${tip.id}`] : []),
      ];
      return [...gap, `${timeText(from)} to ${timeText(to)}: ${facts.join(", ")}`];
    }),
  );
  return `${lines.join("\n")}\n${replacedText(catalog)}`;
}

function replacedText(catalog: Catalog): string {
  const lines = replacedHistories(catalog).map((replaced) => `Replaced: ${describeReplaced(replaced)}\n`);
  if (lines.length === 0) return "";
  return `${lines.join("")}No server deletes a replaced history. If the clusters that wrote these are gone, add --remove-replaced.\n`;
}

function tables(catalog: Catalog): string {
  const { histories, timelines } = catalog;
  const windowRows = histories.flatMap(({ tip, windows }) =>
    windows.map((window) => {
      const { from, to, snapshots } = window;
      const counts = [from.revision, to.revision, snapshots.length].map(String);
      return [timeText(from), timeText(to), ...counts, humanBytes(bytesOf(window)), tip.id];
    }),
  );
  const timelineRows = [...timelines.values()].map(({ id, info, parent, bytes }) => [
    id,
    info === undefined ? "" : describeWriter(info),
    info?.clusterId ?? "",
    parent === undefined ? "" : `${parent.timeline} from ${parent.index}`,
    humanBytes(bytes),
    info?.keyId ?? "",
  ]);
  return (
    textTable(["from", "to", "from revision", "to revision", "snapshots", "size", "timeline"], windowRows) +
    textTable(["timeline", "member", "cluster id", "continues", "size", "key"], timelineRows) +
    replacedText(catalog)
  );
}

/** As in `branch.json`, a timeline is called a branch here: scripts depend on these keys. */
function toJson(catalog: Catalog): object {
  const { histories, timelines } = catalog;
  const point = ({ index, revision, atMs }: RecoveryPoint) => ({ time: timeText({ atMs }), revision, index });
  return {
    windows: histories.flatMap(({ tip, windows }) =>
      windows.map((window) => ({
        branch: tip.id,
        from: point(window.from),
        to: point(window.to),
        snapshots: window.snapshots.map(({ name }) => name),
        entriesFiles: window.segments.reduce((sum, { files }) => sum + files, 0),
        bytes: bytesOf(window),
      })),
    ),
    replaced: replacedHistories(catalog).map(({ history, successor, bytes }) => ({
      branch: history.tip.id,
      replacedBy: successor.tip.id,
      bytes,
    })),
    branches: [...timelines.values()].map(({ id, info, parent, bytes }) => {
      const { clusterId, memberId, memberName, host, beginMs: startMs, keyId } = info ?? {};
      return {
        id,
        clusterId,
        memberId,
        memberName,
        host,
        beginMs: startMs,
        parent: linkToJson(parent),
        keyId,
        bytes,
      };
    }),
  };
}

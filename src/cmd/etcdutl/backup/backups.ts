/** `etclite utl backups`: lists the recovery points of a backup, and removes replaced histories. */
import { type Catalog, listErrorsOf, readCatalog } from "../../../backup/catalog.ts";
import { bytesOf } from "../../../backup/histories.ts";
import type { RecoveryPoint } from "../../../backup/names.ts";
import { targetKindOf } from "../../../backup/open-target.ts";
import { timeText } from "../../../backup/plan-restore.ts";
import { replacedHistories } from "../../../backup/replaced-histories.ts";
import type { BackupTarget } from "../../../backup/target.ts";
import { describeWriter, linkToJson } from "../../../backup/timeline-file.ts";
import { humanBytes } from "../../../lib/human-bytes.ts";
import { printable } from "../../../lib/printable.ts";
import { exists } from "../../../runtime/files/exists.ts";
import type { CommandCall } from "../../flags/command.ts";
import { textTable } from "../../flags/text-table.ts";
import { ExitCode, failWith } from "../exit-codes.ts";
import { withTarget } from "./outage-waiter.ts";
import { describeReplaced, removeReplaced } from "./remove-replaced.ts";

const printers: Readonly<Record<string, (catalog: Catalog, target: BackupTarget) => string>> = {
  simple: simpleText,
  json: (catalog) => `${JSON.stringify(toJson(catalog))}\n`,
  table: tables,
};

export async function backups(call: CommandCall): Promise<number> {
  const { flags, args, output } = call;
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

  const from = flags.string("from");
  return withTarget(call, { location: from, keyFile: flags.string("key-file") }, async (target) => {
    // A script expects nothing but the list on stdout.
    const report = flags.string("write-out") === "json" ? output.err : output.out;
    if (flags.bool("remove-replaced")) await removeReplaced(target, (line) => report(`${line}\n`));

    const catalog = await readCatalog(target, { mayBlock: true });
    // A server treats a missing directory as empty. Here it is a wrong path, or a share that is not mounted.
    const isMissing = targetKindOf(from) === "directory" && !(await exists(from));
    if (isMissing) throw new Error(`${target.location} does not exist: check --from, or mount its disk`);

    output.out(print(catalog, target));
    output.err(await subdirectoryHint(catalog, target));
    for (const { infoError } of catalog.timelines.values())
      if (infoError) output.err(`Corrupt: ${infoError}\n`);
    const [listError] = listErrorsOf(catalog.timelines.values());
    return listError
      ? failWith(output, ExitCode.error, `the list is incomplete: ${listError}`)
      : ExitCode.success;
  }).catch((error) => failWith(output, ExitCode.error, error));
}

/** The devices of a fleet back up to one share, each to a directory of its own. */
async function subdirectoryHint(catalog: Catalog, target: BackupTarget): Promise<string> {
  if (catalog.timelines.size > 0) return "";

  const [name] = (await target.directories()).filter((each) => each !== "lost+found").sort();
  if (name === undefined) return "";

  return `If its subdirectories are the targets of several clusters, pass one to --from, such as ${printable(name)}.\n`;
}

function simpleText(catalog: Catalog, target: BackupTarget): string {
  const histories = catalog.histories.filter(({ chains }) => chains.length > 0);
  if (histories.length === 0) return `${target.location} has no recovery points.\n`;
  const lines = histories.flatMap(({ tip, chains }) =>
    chains.flatMap((chain, at) => {
      const { from, to, snapshots } = chain;
      const gap = at > 0 ? [`  gap between ${timeText(chains[at - 1]!.to)} and ${timeText(from)}`] : [];
      const files = [...snapshots, ...chain.segments.map(({ first }) => first)];
      const keyIds = new Set(files.map(({ timeline }) => catalog.timelines.get(timeline)?.info?.keyId));
      const keys = [...keyIds].map((id) => (id === undefined ? "plaintext" : `key ${id}`)).join(" and ");
      const facts = [
        `revisions ${from.revision} to ${to.revision}`,
        `${snapshots.length} ${snapshots.length === 1 ? "snapshot" : "snapshots"}`,
        humanBytes(bytesOf(chain)),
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
  const chainRows = histories.flatMap(({ tip, chains }) =>
    chains.map((chain) => {
      const { from, to, snapshots } = chain;
      const counts = [from.revision, to.revision, snapshots.length].map(String);
      return [timeText(from), timeText(to), ...counts, humanBytes(bytesOf(chain)), tip.id];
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
    textTable(["from", "to", "from revision", "to revision", "snapshots", "size", "timeline"], chainRows) +
    textTable(["timeline", "member", "cluster id", "continues", "size", "key"], timelineRows) +
    replacedText(catalog)
  );
}

function toJson(catalog: Catalog): object {
  const { histories, timelines } = catalog;
  const point = ({ index, revision, atMs }: RecoveryPoint) => ({ time: timeText({ atMs }), revision, index });
  return {
    chains: histories.flatMap(({ tip, chains }) =>
      chains.map((chain) => ({
        timeline: tip.id,
        from: point(chain.from),
        to: point(chain.to),
        snapshots: chain.snapshots.map(({ name }) => name),
        entriesFiles: chain.segments.reduce((sum, { files }) => sum + files, 0),
        bytes: bytesOf(chain),
      })),
    ),
    replaced: replacedHistories(catalog).map(({ history, successor, bytes }) => ({
      timeline: history.tip.id,
      replacedBy: successor.tip.id,
      bytes,
    })),
    timelines: [...timelines.values()].map(({ id, info, parent, bytes }) => {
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

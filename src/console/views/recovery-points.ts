/** Lists the recovery points in the backup target of the member that serves the page. */
import { call } from "../api.ts";
import { humanBytes } from "../bytes.ts";
import { cluster } from "../cluster.ts";
import { h, showCard, showDialog } from "../dom.ts";
import { factList } from "../facts.ts";
import { commandBlock } from "../files.ts";
import { clockTime } from "../times.ts";

interface RecoveryWindow {
  readonly timeline?: string;
  readonly fromMs?: string;
  readonly toMs?: string;
  readonly fromRevision?: string;
  readonly toRevision?: string;
  readonly snapshots?: string;
  readonly sizeBytes?: string;
}

interface RecoveryPoints {
  readonly target?: string;
  readonly windows?: readonly RecoveryWindow[];
  readonly problems?: readonly string[];
}

export function showRecoveryPoints(results: HTMLElement): Promise<void> {
  return showDialog({
    title: "List the recovery points?",
    text: `${cluster.ownName} lists the files in its backup target, which can take a while for a large backup. Nothing is changed or restored.`,
    button: "List",
    async submit(_values, { signal, report }) {
      report("Listing…");
      const list = await call<RecoveryPoints>(
        "etclitepb.Explore/ListRecoveryPoints",
        {},
        { isLocal: true, signal },
      );
      showCard(results, "Recovery points", contentOf(list));
    },
  });
}

function contentOf({ target, windows = [], problems = [] }: RecoveryPoints): HTMLElement[] {
  if (target === undefined) {
    const text = `${cluster.ownName} has no backup target. Start the members with --backup-to to enable point-in-time recovery.`;
    return [h("p", {}, text)];
  }
  const warnings = problems.map((text) =>
    h("p", { class: "problem" }, `The list may be incomplete: ${text}`),
  );
  const latestFirst = windows.toSorted((a, b) => Number(b.toMs ?? 0) - Number(a.toMs ?? 0));
  const [latest] = latestFirst;
  if (latest === undefined) return [h("p", {}, `${target} has no recovery points yet.`), ...warnings];
  const hasHistories = windows.some(({ timeline }) => timeline !== latest.timeline);
  const command = [
    `etclite utl restore --from '${target.replaceAll("'", "'\\''")}'`,
    ...(hasHistories ? [`--timeline ${latest.timeline}`] : []),
    `--to-revision ${latest.toRevision ?? 0} --data-dir restored.etcd`,
  ];
  return [
    h("p", {}, "Every revision in these ranges can be restored."),
    ...warnings,
    h(
      "ul",
      { class: "plain" },
      latestFirst.map((window) => h("li", {}, windowFacts(window, hasHistories))),
    ),
    h("p", {}, "To restore the latest one into a new data directory:"),
    commandBlock(command.join(" \\\n  ")),
  ];
}

function windowFacts(window: RecoveryWindow, showsTimeline: boolean): HTMLElement {
  const { fromMs, toMs, fromRevision = "0", toRevision = "0", snapshots, sizeBytes, timeline = "" } = window;
  return factList([
    { name: "From", text: clockTime(Number(fromMs ?? 0)), more: `revision ${fromRevision}` },
    { name: "To", text: clockTime(Number(toMs ?? 0)), more: `revision ${toRevision}` },
    {
      name: "Size",
      text: humanBytes(Number(sizeBytes ?? 0)),
      more: snapshots === "1" ? "1 snapshot" : `${snapshots} snapshots`,
    },
    ...(showsTimeline ? [{ name: "Timeline", text: timeline }] : []),
  ]);
}

/** Lists the recovery points in the backup target of the member that serves the page. */

import type { BackupChain, ListRecoveryPointsResponse } from "../../codec/gen/plain.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import { shellQuote } from "../../lib/shell-word.ts";
import { call } from "../api.ts";
import { cluster } from "../cluster.ts";
import { h, showCard, showDialog } from "../dom.ts";
import { admin } from "../extensions.ts";
import { factList } from "../facts.ts";
import { commandBlock } from "../files.ts";
import { clockTime } from "../times.ts";

export function showRecoveryPoints(results: HTMLElement): Promise<void> {
  return showDialog({
    title: "List the recovery points?",
    text: `${cluster.ownName} lists the files in its backup target, which can take a while for a large backup. Nothing is changed or restored.`,
    button: "List",
    async submit(_values, { signal, report }) {
      report("Listing…");
      const list = await call(admin.listRecoveryPoints, {}, { isLocal: true, signal });
      showCard(results, "Recovery points", contentOf(list));
    },
  });
}

function contentOf({ target, chains, problems }: ListRecoveryPointsResponse): HTMLElement[] {
  if (target === "") {
    const text = `${cluster.ownName} has no backup target. Start the members with --backup-to to enable point-in-time recovery.`;
    return [h("p", {}, text)];
  }
  const warnings = problems.map((text) =>
    h("p", { class: "problem" }, `The list may be incomplete: ${text}`),
  );
  const latestFirst = chains.toSorted((a, b) => Number(b.to_ms) - Number(a.to_ms));
  const [latest] = latestFirst;
  if (latest === undefined) return [h("p", {}, `${target} has no recovery points yet.`), ...warnings];
  const hasHistories = chains.some(({ timeline }) => timeline !== latest.timeline);
  const command = [
    `etclite utl restore --from ${shellQuote(target)}`,
    ...(hasHistories ? [`--timeline ${latest.timeline}`] : []),
    `--to-revision ${latest.to_revision} --data-dir restored.etcd`,
  ];
  return [
    h("p", {}, "Every revision in these ranges can be restored."),
    ...warnings,
    h(
      "ul",
      { class: "plain" },
      latestFirst.map((chain) => h("li", {}, chainFacts(chain, hasHistories))),
    ),
    h("p", {}, "To restore the latest one into a new data directory:"),
    commandBlock(command.join(" \\\n  ")),
    h("p", {}, "If the backup is encrypted, add --key-file with the member's --backup-key-file."),
  ];
}

function chainFacts(chain: BackupChain, showsTimeline: boolean): HTMLElement {
  const { from_ms, to_ms, from_revision, to_revision, snapshots, size_bytes, timeline } = chain;
  return factList([
    { name: "From", text: clockTime(Number(from_ms)), more: `revision ${from_revision}` },
    { name: "To", text: clockTime(Number(to_ms)), more: `revision ${to_revision}` },
    {
      name: "Size",
      text: humanBytes(Number(size_bytes)),
      more: snapshots === 1n ? "1 snapshot" : `${snapshots} snapshots`,
    },
    ...(showsTimeline ? [{ name: "Timeline", text: timeline }] : []),
  ]);
}

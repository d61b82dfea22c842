/** The table of etcd's bugs in test/sim/etcd-bugs/RESULTS.md. */
import type { EtcdBug, Found } from "./etcd-bug.ts";

export function tableOf(results: readonly { readonly bug: EtcdBug; readonly found: Found }[]): string {
  const rows = results.map(
    ({ bug, found }) => `${rowStart(bug)} ${foundBy(bug, found)} | ${afterOf(bug, found)} |\n`,
  );
  return `| etcd's bug | equivalent in etclite | detected by | after |\n| --- | --- | --- | --- |\n${rows.join("")}`;
}

/** The columns that do not depend on a run. */
function rowStart({ name, issue, equivalent }: EtcdBug): string {
  return `| ${name} ([#${issue}](https://github.com/etcd-io/etcd/issues/${issue})) | ${equivalent} |`;
}

/** Formats the "detected by" column, adding the violated guarantee if the failure message names one. */
function foundBy({ detector }: EtcdBug, { message }: Found): string {
  const guarantee = /^seed \d+, at \d+ ms: ([^:]+):/.exec(message)?.[1];
  return guarantee === undefined ? detector : `${detector}: ${guarantee}`;
}

function afterOf({ unit }: EtcdBug, { tries }: Found): string {
  return tries === 1 ? `1 ${unit === "clusters" ? "cluster" : "history"}` : `${tries} ${unit}`;
}

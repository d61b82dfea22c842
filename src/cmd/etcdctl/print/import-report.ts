/** The output of `import`: a line for each change once it is applied, and the counts. Or both as JSON. */
import { displayKey, textOf, toBase64 } from "../../../lib/binary-text.ts";
import { printable, printableJson, printableLines } from "../../../lib/printable.ts";
import type { Change } from "../../../provision/cluster/plan-accounts.ts";
import type { KeyPlan } from "../../../provision/cluster/plan-keys.ts";
import type { AccountNames } from "../../../provision/cluster/remote-accounts.ts";
import type { CtlIo } from "../io.ts";

interface Import {
  readonly keys: KeyPlan;
  readonly transactionCount: number;
  readonly onlyInCluster: AccountNames | undefined;
  readonly isDryRun: boolean;
  readonly isJson: boolean;
}

const marks = { create: "+", update: "~", delete: "-" } as const;

export class ImportReport {
  readonly #io: CtlIo;
  readonly #import: Import;
  readonly #keyCounts = { create: 0, update: 0, delete: 0 };
  #accountCount = 0;
  #hasChanges = false;

  /** Opens the JSON object. `end` or `endEarly` closes it, so the output of a killed command is no JSON. */
  constructor(io: CtlIo, details: Import) {
    this.#io = io;
    this.#import = details;
    if (details.isJson) io.out('{"changes":[');
  }

  /** `changes` must not be empty. */
  add(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.kind === "key") this.#keyCounts[change.action]++;
      else this.#accountCount++;
    }

    if (this.#import.isJson) this.#addJson(changes);
    else this.#io.out(changes.map(lineOf).join(""));
  }

  end(): void {
    const { keys, onlyInCluster, isJson, isDryRun } = this.#import;
    if (isJson) this.#endJson(true, []);
    else this.#io.out(this.#summary());

    const skipped = keys.leaseEnded.map((key) => `Skipped the key ${displayKey(key)}: its lease has ended.`);
    const notes = [...skipped, ...notesOn(onlyInCluster)];
    if (isDryRun) notes.push("This was a dry run: nothing was written.");
    if (notes.length > 0) this.#io.err(printableLines(notes));
  }

  /** The `uncertain` changes were sent, but got no response. */
  endEarly(uncertain: readonly Change[]): void {
    if (this.#import.isJson) this.#endJson(false, uncertain);
  }

  #summary(): string {
    const { keys, transactionCount } = this.#import;
    const counts = this.#keyCounts;
    const parts = [
      `${counts.create} created, ${counts.update} updated, ${counts.delete} deleted`,
      `${keys.unchangedCount} unchanged`,
      ...(keys.leaseEnded.length > 0 ? [`${keys.leaseEnded.length} skipped`] : []),
      ...(keys.sparedCount > 0 ? [`${keys.sparedCount} kept for a lease`] : []),
      ...(transactionCount === 1 ? ["in one transaction"] : []),
      ...(transactionCount > 1 ? [`in ${transactionCount} batches, not atomically`] : []),
    ];

    const changes = this.#accountCount === 1 ? "1 change" : `${this.#accountCount} changes`;
    return `Keys: ${parts.join(", ")}.${this.#accountCount > 0 ? ` Roles and users: ${changes}.` : ""}\n`;
  }

  #addJson(changes: readonly Change[]): void {
    const separator = this.#hasChanges ? "," : "";
    this.#io.out(separator + withoutBrackets(changes.map(jsonOf)));
    this.#hasChanges = true;
  }

  #endJson(isComplete: boolean, uncertain: readonly Change[]): void {
    const { keys, transactionCount, onlyInCluster, isDryRun } = this.#import;
    const outcome = {
      dryRun: isDryRun,
      complete: isComplete,
      transactions: transactionCount,
      keys: {
        created: this.#keyCounts.create,
        updated: this.#keyCounts.update,
        deleted: this.#keyCounts.delete,
        unchanged: keys.unchangedCount,
        skipped: keys.leaseEnded.length,
        keptForLease: keys.sparedCount,
      },
      onlyInCluster,
      uncertain: uncertain.map(jsonOf),
    };
    this.#io.out(`],${withoutBrackets(outcome)}}\n`);
  }
}

function notesOn(onlyInCluster: AccountNames | undefined): string[] {
  const { users = [], roles = [] } = onlyInCluster ?? {};
  const note = (kind: string, names: readonly string[]): string[] =>
    names.length === 0 ? [] : [`${kind} that only the cluster has: ${names.join(", ")}.`];

  const notes = [...note("Users", users), ...note("Roles", roles)];
  return notes.length === 0
    ? []
    : [...notes, "They keep their access. To delete one, write NAME: {absent: true}."];
}

/** Returns the JSON of a list's items or of an object's members. */
const withoutBrackets = (value: object): string => printableJson(JSON.stringify(value)).slice(1, -1);

function lineOf({ action, kind, name, detail }: Change): string {
  const shown = kind === "key" ? displayKey(name) : printable(name);
  return `${marks[action]} ${kind} ${shown}${detail === undefined ? "" : `: ${detail}`}\n`;
}

function jsonOf({ action, kind, name, detail }: Change): unknown {
  const text = kind === "key" ? textOf(name) : name;
  return text === undefined
    ? { action, kind, name: toBase64(name), encoding: "base64", detail }
    : { action, kind, name: text, detail };
}

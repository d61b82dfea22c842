/**
 * Bulk actions on keys: export, delete, undo, copy and import. `onChange` is called after keys have changed.
 */

import { messageOf } from "../../lib/caught.ts";
import { checkFileSize, decodeText, fileBytesMax } from "../../lib/user-files.ts";
import { parseJson } from "../../provision/file/content.ts";
import { fileLines, type KeyAndValue } from "../../provision/file/key-list.ts";
import { displayKey, parseKey } from "../bytes.ts";
import { findLargestDeletion } from "../deletions.ts";
import { notify, notifyUntilClosed, type Running, showDialog } from "../dom.ts";
import { chooseFile, download } from "../files.ts";
import { keysText, namesText } from "../key-texts.ts";
import { explainCompacted } from "../past.ts";
import { countKeys, type Deletion, deleteKeys, readKeys, type Selected } from "../selection.ts";
import { confirmAndWrite, type Preview, preview } from "./write-preview.ts";

/** Reads the selected keys at `revision` (0 for the current one). */
async function readAll(selected: readonly Selected[], revision: number, running?: Running) {
  const keys: KeyAndValue[] = [];
  try {
    for await (const some of readKeys(selected, revision)) {
      running?.signal.throwIfAborted();
      keys.push(...some);
      running?.report(`Read ${keysText(keys.length)}…`);
    }
  } catch (error) {
    await explainCompacted(error, selected[0]!.key);
  }
  return keys;
}

export async function exportSelected(
  selected: readonly Selected[],
  revision = 0,
  running?: Running,
): Promise<void> {
  const lines = fileLines(await readAll(selected, revision, running));
  const time = new Date().toISOString().slice(0, 19).replaceAll(":", "-");
  download(`keys-${time}.json`, ["[\n", lines.join(",\n"), "\n]\n"], "application/json");
  notify(`Exported ${keysText(lines.length)}.`);
}

export async function deleteSelected(selected: readonly Selected[], onChange: () => void): Promise<void> {
  const count = await countKeys(selected);
  // A repeated attempt adds to these, so that the undo covers all attempts.
  const deletions: Deletion[] = [];
  await showDialog({
    title: `Delete ${keysText(count)}?`,
    text: namesText(selected.map(({ key }) => key)),
    fields: [{ name: "save", label: "Export them to a file first", type: "checkbox", value: "true" }],
    button: "Delete",
    danger: true,
    submit: async ({ save }, running) => {
      if (save === "true") await exportSelected(selected, 0, running);
      try {
        for await (const deletion of deleteKeys(selected)) deletions.push(deletion);
      } catch (error) {
        if (deletions.length === 0) throw error;
        offerUndo(deletions, onChange);
        const text = `Stopped after deleting ${keysText(countOf(deletions))}: ${messageOf(error)}`;
        throw new Error(text, { cause: error });
      }
      offerUndo(deletions, onChange);
      onChange();
    },
  });
}

const countOf = (deletions: readonly Deletion[]): number =>
  deletions.reduce((sum, { count }) => sum + count, 0);

/** Reports a deletion in a notification, whose button restores the keys from the history. */
export function offerUndo(deletions: readonly Deletion[], onChange: () => void): void {
  const undo = async () => {
    const undoes = deletions.map(({ selected, revision }) => ({ selected, revision: revision - 1 }));
    const keys = new Map<string, KeyAndValue>();
    for (const { selected, revision } of undoes) {
      for (const one of await readAll(selected, revision)) keys.set(one.key, one);
    }

    const { revision } = deletions[0]!;
    const source = `Before revision ${revision}`;
    const past = { revision: revision - 1, undoes, upTo: deletions.at(-1)!.revision };
    const isDone = await confirmAndWrite(
      await preview({ verb: "Restore", source, keys: [...keys.values()], ...past }),
    );
    if (isDone) onChange();
    return isDone;
  };
  const offer = deletions.length > 0 ? { button: "Undo", run: undo } : undefined;
  notifyUntilClosed(`Deleted ${keysText(countOf(deletions))}.`, offer);
}

/** Previews the restore of a prefix that has no keys, as it was before its largest deletion. */
export async function undoPrefixDeletion(prefix: string, onChange: () => void): Promise<void> {
  const deletion = await findLargestDeletion(prefix);
  if (deletion === undefined) {
    throw new Error("The history has no deletion in this prefix. Import an export, or restore a backup.");
  }

  const { earlierCount } = deletion;
  const revision = deletion.revision - 1;
  const selected = [{ key: prefix, isDirectory: true }];
  const keys = await readAll(selected, revision);
  const source = `${displayKey(prefix)} at revision ${revision}`;
  const wayOut = 'If the mistake started earlier, enter a revision before it in "As of", and use "Copy to…".';
  const remark =
    earlierCount > 0 ? `Not included: ${keysText(earlierCount)} deleted earlier. ${wayOut}` : undefined;

  const isDone = await confirmAndWrite(
    await preview({ verb: "Restore", source, revision, keys, undoes: [{ selected, revision }], remark }),
  );
  if (isDone) onChange();
}

/**
 * Copies the keys that `prefix` has at `revision` (0 for the current one) to a prefix that the user enters.
 */
export async function copyPrefix(prefix: string, revision: number, onChange: () => void): Promise<void> {
  const source = `${displayKey(prefix) || "All keys"}${revision > 0 ? ` at revision ${revision}` : ""}`;
  const hint = revision > 0 ? "Keep the prefix to restore the keys that have been deleted since. " : "";
  let previewed: Preview | undefined;

  await showDialog({
    title: "Copy these keys",
    text: source,
    fields: [
      {
        name: "to",
        label: "Target prefix",
        value: displayKey(prefix),
        hint: `${hint}A directory needs its trailing separator. You will see a preview first.`,
      },
    ],
    button: "Preview",
    submit: async ({ to = "" }, running) => {
      const target = parseKey(to);
      const selected = [{ key: prefix, isDirectory: true }];
      const keys = await readAll(selected, revision, running);

      running.report(`Comparing ${keysText(keys.length)}…`);
      const undo = {
        verb: "Restore" as const,
        keys,
        ...(revision > 0 && { undoes: [{ selected, revision }] }),
      };
      const request = target === prefix ? undo : renamed(keys, prefix, target);
      const result = await preview({ source, revision, ...request });
      running.signal.throwIfAborted();
      previewed = result;
    },
  });

  if (previewed === undefined) return;
  const isDone = await confirmAndWrite(previewed);
  if (isDone) onChange();
}

/** A lease belongs to the client that keeps it alive, which knows nothing of the copy. */
function renamed(keys: readonly KeyAndValue[], prefix: string, target: string) {
  const permanent = keys.filter(({ lease }) => lease === undefined);
  return {
    verb: "Copy" as const,
    keys: permanent.map(({ key, value }) => ({ key: target + key.slice(prefix.length), value })),
    leasedElsewhere: keys.filter(({ lease }) => lease !== undefined).map(({ key }) => key),
  };
}

export async function importKeys(onChange: () => void): Promise<void> {
  const file = await chooseFile(".json,application/json");
  if (!file) return;

  checkFileSize(file.name, file.size, fileBytesMax.keys);
  const text = decodeText(new Uint8Array(await file.arrayBuffer()), file.name);
  const { keys, ...accounts } = parseJson({ name: file.name, text }, text);
  const skipped = Object.entries(accounts).flatMap(([section, names]) => (names.size > 0 ? section : []));
  if (skipped.length > 0) {
    notifyUntilClosed(
      `The console skips the ${skipped.join(" and ")} of ${file.name}. Use etclite ctl import.`,
    );
  }

  const isDone = await confirmAndWrite(await preview({ verb: "Import", source: file.name, keys }));
  if (isDone) onChange();
}

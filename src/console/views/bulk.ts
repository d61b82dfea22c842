/**
 * Bulk actions on keys: export, undo, copy and import. `onChange` is called after keys have changed.
 */

import { checkFileSize, decodeText, fileBytesMax } from "../../lib/user-files.ts";
import { parseJson } from "../../provision/file/content.ts";
import { fileLines, type KeyAndValue } from "../../provision/file/key-list.ts";
import { parseKey } from "../bytes.ts";
import type { Deletion } from "../delete-keys.ts";
import { deletedKeysIn, deletionToUndo, withLastValues } from "../deletions.ts";
import { notify, type Running, showDialog, withProgress } from "../dom.ts";
import { chooseFile, download } from "../files.ts";
import { keysText, keyText } from "../key-texts.ts";
import { explainCompacted } from "../past.ts";
import { countKeys, readKeys, type Selected } from "../selection.ts";
import { covers, type KeyRange } from "../store.ts";
import { confirmAndWrite, type Preview, preview } from "./write-preview.ts";

/** Reads the selected keys at `revision` (0 for the current one), and appends them to `keys`. */
async function readAll(
  selected: readonly Selected[],
  revision: number,
  running: Running,
  keys: KeyAndValue[] = [],
) {
  try {
    for await (const some of readKeys(selected, revision)) {
      running.signal.throwIfAborted();
      keys.push(...some);
      running.report(`Read ${keysText(keys.length)}…`);
    }
  } catch (error) {
    await explainCompacted(error, selected[0]!.key);
  }
  return keys;
}

export const exportSelected = (selected: readonly Selected[], revision: number): Promise<void> =>
  withProgress((running) => saveToFile(selected, revision, running));

export async function saveToFile(
  selected: readonly Selected[],
  revision: number,
  running: Running,
): Promise<void> {
  const lines = fileLines(await readAll(selected, revision, running));
  const time = new Date().toISOString().slice(0, 19).replaceAll(":", "-");
  download(`keys-${time}.json`, ["[\n", lines.join(",\n"), "\n]\n"], "application/json");
  notify(`Exported ${keysText(lines.length)}.`);
}

/** Shows the progress of `prepare`, and then its preview. Resolves to whether the keys were written. */
async function previewAndWrite(
  prepare: (running: Running) => Promise<Preview>,
  onChange: () => void,
): Promise<boolean> {
  const isDone = await confirmAndWrite(await withProgress(prepare));
  if (isDone) onChange();
  return isDone;
}

/** Previews the restore of what the console has deleted. Resolves to whether the keys were written. */
export function undoDeletions(deletions: readonly Deletion[], onChange: () => void): Promise<boolean> {
  return previewAndWrite(async (running) => {
    const deleted: KeyAndValue[] = [];
    for (const { selected, revision } of deletions) await readAll(selected, revision - 1, running, deleted);

    const initial = { first: deletions[0]!.revision, last: deletions.at(-1)!.revision };
    const revision = initial.first - 1;
    const undoes = { selected: deletions.flatMap(({ selected }) => selected), revision };
    const keys = await withLastValues(deleted, { ...undoes, revision: initial.last });
    const source = `Before revision ${initial.first}`;
    return preview({ verb: "Restore", source, keys, revision, undoes, initial }, running);
  }, onChange);
}

/** Lists the deletions in `ranges`, the readable parts of `prefix`, and previews the restore of a choice. */
export function undoPrefixDeletion(
  prefix: string,
  ranges: readonly KeyRange[],
  onChange: () => void,
): Promise<boolean> {
  return previewAndWrite(async (running) => {
    running.report("Reading the deletions…");
    const deleted = await deletedKeysIn(ranges, (count) => running.report(`Read ${keysText(count)}…`));
    const latest = deleted.deletions.at(-1)?.revision;
    if (latest === undefined) {
      throw new Error("The history has no deletion in this prefix. Import an export, or restore a backup.");
    }

    // The history of a queue can have far more keys than the mistake.
    const whole = [{ key: prefix, isDirectory: true }];
    const areAbsent = covers(ranges, prefix) && (await countKeys(whole)).count === 0;

    const source = `${keyText(prefix) || "All keys"} before the deletion`;
    const previewed = await preview({ verb: "Restore", source, areAbsent, ...deleted }, running);
    const absent = new Set(previewed.plan.absent.map(({ key }) => key));
    const chosen = deletionToUndo(deleted.deletions, absent, areAbsent)?.revision ?? 0;
    return { ...previewed, revision: (chosen || latest) - 1, initial: { first: chosen, last: chosen } };
  }, onChange);
}

/**
 * Copies the keys that `prefix` has at `revision` (0 for the current one) to a prefix that the user enters.
 */
export async function copyPrefix(prefix: string, revision: number, onChange: () => void): Promise<void> {
  const source = `${keyText(prefix) || "All keys"}${revision > 0 ? ` at revision ${revision}` : ""}`;
  const hint = revision > 0 ? "Keep the prefix to restore the keys that have been deleted since. " : "";
  let previewed: Preview | undefined;

  await showDialog({
    title: "Copy these keys",
    text: source,
    fields: [
      {
        name: "to",
        label: "Target prefix",
        value: keyText(prefix),
        hint: `${hint}A directory needs its trailing separator. You will see a preview first.`,
      },
    ],
    button: "Preview",
    submit: async ({ to = "" }, running) => {
      const target = parseKey(to);
      const selected = [{ key: prefix, isDirectory: true }];
      const keys = await readAll(selected, revision, running);

      const undo = {
        verb: "Restore" as const,
        keys,
        ...(revision > 0 && { undoes: { selected, revision } }),
      };
      const request = target === prefix ? undo : renamed(keys, prefix, target);
      const result = await preview({ source, revision, ...request }, running);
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
  const { keys, roles, users, absent, warnings } = parseJson({ name: file.name, text }, text);

  const skipped = Object.entries({
    roles: roles.size + (absent?.roles.size ?? 0),
    users: users.size + (absent?.users.size ?? 0),
  }).flatMap(([section, count]) => (count > 0 ? section : []));
  const notes = [...warnings];
  if (skipped.length > 0)
    notes.push(`The console skips the ${skipped.join(" and ")} of ${file.name}. Use etclite ctl import.`);

  const request = { verb: "Import", source: file.name, keys, notes } as const;
  await previewAndWrite((running) => preview(request, running), onChange);
}

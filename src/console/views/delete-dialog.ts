/** The questions before a deletion, and the offer to undo it. `onChange` is called after each change. */
import { KeyDeleter } from "../delete-keys.ts";
import { type DialogOptions, notifyUntilClosed, type Running, showDialog, userConfirms } from "../dom.ts";
import { errorText } from "../error-text.ts";
import { countText, keysText, keyText, namesText } from "../key-texts.ts";
import { countKeys, type KeyCount, type Selected } from "../selection.ts";
import type { Version } from "../store.ts";
import { saveToFile, undoDeletions } from "./bulk.ts";

export async function deleteSelected(selected: readonly Selected[], onChange: () => void): Promise<void> {
  const seen = await countKeys(selected);
  const question: Question = {
    title: `Delete ${keysText(seen.count)}?`,
    text: namesText(selected.map(({ key }) => key)),
    fields: [{ name: "save", label: "Export them to a file first", type: "checkbox", value: "true" }],
  };
  return askAndDelete(question, selected, seen, onChange);
}

export function deleteKey({ key, modRevision }: Version, onChange: () => void): Promise<void> {
  const question = { title: "Delete this key?", text: keyText(key) };
  return askAndDelete(question, [{ key, isDirectory: false }], { count: 1, revision: modRevision }, onChange);
}

type Question = Pick<DialogOptions, "title" | "text" | "fields">;

/** `seen` is the state that the question describes. */
function askAndDelete(
  question: Question,
  selected: readonly Selected[],
  seen: KeyCount,
  onChange: () => void,
): Promise<void> {
  // A repeated attempt continues with this deleter, so that the undo covers all attempts.
  const deleter = new KeyDeleter(selected);
  const report = () => {
    const { deletions, deletedCount } = deleter;
    const undo = { button: "Undo", run: () => undoDeletions(deletions, onChange) };
    const names = namesText(
      deletions.flatMap((deletion) => deletion.selected.map(({ key }) => key)),
      2,
    );
    if (deletedCount > 0)
      notifyUntilClosed(`Deleted ${keysText(deletedCount)}.`, { ...undo, subject: names });
    else notifyUntilClosed("There was nothing left to delete.");
    onChange();
  };

  return showDialog({
    ...question,
    button: "Delete",
    danger: true,
    isReady: () => seen.count > 0,
    submit: async ({ save }, running) => {
      try {
        await deleteAsSeen(deleter, seen, save === "true", running);
      } catch (error) {
        if (deleter.deletedCount === 0) throw error;
        report();
        const text = `Stopped after deleting ${keysText(deleter.deletedCount)}: ${errorText(error)}`;
        throw new Error(text, { cause: error });
      }
      report();
    },
  });
}

/** Deletes the keys if they are still as `seen`, and otherwise only if the user wants that regardless. */
async function deleteAsSeen(
  deleter: KeyDeleter,
  seen: KeyCount,
  savesFile: boolean,
  running: Running,
): Promise<void> {
  const onBatch = () => {
    running.signal.throwIfAborted();
    running.report(`Deleting… ${countText(deleter.deletedCount)} so far`);
  };

  for (let isDone = false; !isDone;) {
    const remaining = await deleter.remaining();
    const now = await countKeys(remaining);
    if (now.count === 0) return;

    const expectedCount = seen.count - deleter.deletedCount;
    const hasChanged = now.count !== expectedCount || (await deleter.isWrittenAfter(seen.revision));
    running.signal.throwIfAborted();
    if (hasChanged) await confirmRegardless(expectedCount, now.count);

    if (savesFile) await saveToFile(remaining, 0, running);
    isDone = await deleter.delete(hasChanged ? undefined : seen.revision, now.revision, onBatch);
  }
}

/** @throws Error if the user declines. */
async function confirmRegardless(expectedCount: number, count: number): Promise<void> {
  const isSingle = expectedCount === 1 && count === 1;
  const title = isSingle ? "The key has changed" : "The keys have changed";
  const change =
    count === expectedCount
      ? "Another client has written there since this dialog opened."
      : `The question named ${keysText(expectedCount)}, and now the deletion covers ${keysText(count)}.`;
  const text = [
    change,
    "If you continue, the new keys and values are deleted too, as are any that arrive before the deletion starts.",
  ];

  const isConfirmed = await userConfirms({ title, text, button: "Delete anyway", cancel: "Go back" });
  if (!isConfirmed) throw new Error(`not deleted: ${title.toLowerCase()}`);
}

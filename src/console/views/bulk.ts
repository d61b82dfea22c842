/** Bulk actions on keys: export, delete and import. */
import { displayKey } from "../bytes.ts";
import { notify, showDialog } from "../dom.ts";
import { chooseFile, download } from "../files.ts";
import { fileLines, parseKeyFile } from "../key-file.ts";
import { countKeys, deleteKeys, findExisting, readKeys, type Selected, writeKeys } from "../selection.ts";

const keysText = (count: number): string => (count === 1 ? "1 key" : `${count.toLocaleString("en")} keys`);

export async function exportSelected(selected: readonly Selected[]): Promise<void> {
  const lines: string[] = [];
  for await (const keys of readKeys(selected)) lines.push(...fileLines(keys));
  const time = new Date().toISOString().slice(0, 19).replaceAll(":", "-");
  download(`keys-${time}.json`, ["[\n", lines.join(",\n"), "\n]\n"], "application/json");
  notify(`Exported ${keysText(lines.length)}.`);
}

/** Maximum number of names listed in the confirmation dialog. */
const namesMax = 5;

export async function deleteSelected(selected: readonly Selected[], onDone: () => void): Promise<void> {
  const count = await countKeys(selected);
  const names = selected.slice(0, namesMax).map(({ key }) => displayKey(key));
  const rest = selected.length - names.length;
  await showDialog({
    title: `Delete ${keysText(count)}?`,
    text: `${names.join(", ")}${rest > 0 ? ` and ${rest} more` : ""}`,
    fields: [{ name: "save", label: "Export them to a file first", type: "checkbox", value: "true" }],
    button: "Delete",
    danger: true,
    submit: async ({ save }) => {
      if (save === "true") await exportSelected(selected);
      notify(`Deleted ${keysText(await deleteKeys(selected))}.`);
      onDone();
    },
  });
}

export async function importKeys(onDone: () => void): Promise<void> {
  const file = await chooseFile(".json,application/json");
  if (!file) return;
  const keys = parseKeyFile(await file.text());
  const existing = await findExisting(keys);
  const different = [...existing.values()].filter(({ isSame }) => !isSame).length;
  await showDialog({
    title: `Import ${keysText(keys.length)}?`,
    text: `${file.name}: ${keys.length - existing.size} new, ${existing.size - different} unchanged, ${different} with a different value.`,
    fields:
      different === 0
        ? []
        : [
            {
              name: "overwrite",
              label: `Overwrite ${keysText(different)} with a different value`,
              type: "checkbox",
            },
          ],
    button: "Import",
    submit: async ({ overwrite }) => {
      const wanted = keys.filter(({ key }) => {
        const now = existing.get(key);
        return now === undefined || (overwrite === "true" && !now.isSame);
      });
      let written = 0;
      try {
        await writeKeys(wanted, existing, (count) => {
          written = count;
        });
      } catch (error) {
        if (written === 0) throw error;
        const { message } = error as Error;
        throw new Error(`failed after writing ${written} of ${keysText(wanted.length)}: ${message}`, {
          cause: error,
        });
      }
      notify(`Imported ${keysText(wanted.length)}.`);
      onDone();
    },
  });
}

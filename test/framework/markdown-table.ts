/** Writes the generated tables of documents. */

export const tableOf = (head: readonly string[], rows: readonly (readonly string[])[]): string =>
  `| ${head.join(" | ")} |\n|${"---|".repeat(head.length)}\n${rows.map((row) => `| ${row.join(" | ")} |\n`).join("")}`;

/** Replaces the table below `heading`. Throws if the heading or the table is missing. */
export function withTable(document: string, table: string, heading: string): string {
  const start = document.indexOf(heading);
  if (start < 0) throw new Error(`the page has no heading "${heading.trim()}"`);
  const from = document.indexOf("\n|", start) + 1;
  const to = document.indexOf("\n\n", from) + 1;
  if (from === 0 || to === 0) throw new Error("the page has no table below its heading");
  return document.slice(0, from) + table + document.slice(to);
}

/** Writes the generated tables of documents. */

export const tableOf = (head: readonly string[], rows: readonly (readonly string[])[]): string =>
  `| ${head.join(" | ")} |\n|${"---|".repeat(head.length)}\n${rows.map((row) => `| ${row.join(" | ")} |\n`).join("")}`;

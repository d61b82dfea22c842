/** Renders a box-drawing table as etcdctl and etcdutl do for `-w table`, with centred upper-case headers. */

export interface TableOptions {
  /** Alignment of the body rows. Defaults to "left". */
  readonly align?: "left" | "right";
}

export function textTable(
  headers: readonly string[],
  rows: readonly (readonly string[])[],
  { align = "left" }: TableOptions = {},
): string {
  const widths = headers.map((header, column) =>
    Math.max(header.length, ...rows.map((row) => (row[column] ?? "").length)),
  );
  const line = (left: string, middle: string, right: string) =>
    `${left}${widths.map((width) => "─".repeat(width + 2)).join(middle)}${right}\n`;
  const cells = (texts: readonly string[], pad: (text: string, width: number) => string) =>
    `│${widths.map((width, column) => ` ${pad(texts[column] ?? "", width)} `).join("│")}│\n`;
  const aligned = (text: string, width: number) =>
    align === "right" ? text.padStart(width) : text.padEnd(width);
  return [
    line("┌", "┬", "┐"),
    cells(
      headers.map((header) => header.toUpperCase()),
      centred,
    ),
    line("├", "┼", "┤"),
    ...rows.map((row) => cells(row, aligned)),
    line("└", "┴", "┘"),
  ].join("");
}

function centred(text: string, width: number): string {
  const left = Math.floor((width - text.length) / 2);
  return text.padStart(text.length + left).padEnd(width);
}

/** Parses values from Prometheus text format. */

/** The sum of all series of this name that have these labels; 0 if there are none. */
export function metric(text: string, name: string, labels: Record<string, string> = {}): number {
  let sum = 0;
  for (const line of text.split("\n")) {
    if (!line.startsWith(name) || !/[{ ]/.test(line[name.length] ?? "")) continue;
    const wanted = Object.entries(labels).every(([label, value]) => line.includes(`${label}="${value}"`));
    if (!wanted) continue;

    // A timestamp can follow the value.
    const seriesEnd = Math.max(line.lastIndexOf("}") + 1, name.length);
    const [value] = line.slice(seriesEnd).trim().split(" ");
    sum += Number(value);
  }
  return sum;
}

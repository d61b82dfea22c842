/**
 * etcd expands no reference, so a member may have its data in a directory that is literally named `${NODE}`.
 * It must not start empty in the directory that the reference names.
 */
import { ConfigError, type FieldName, type Notice, options } from "./config.ts";
import type { FromFile } from "./yaml-file.ts";

/** Whether a data directory or a WAL directory has a member's files. */
export type HasData = (dir: string) => Promise<boolean>;

/**
 * Returns the file's values, with each directory that has data under its literal name.
 * @throws ConfigError if both names have data.
 */
export async function keepLiteralDirs(
  { values, literals, locations }: FromFile,
  hasData: HasData,
  notices: Notice[],
): Promise<Map<FieldName, unknown>> {
  const kept = new Map(values);
  const expandedDirs = dirsOf(values);
  const literalDirs = dirsOf(new Map([...values, ...literals]));

  for (const field of ["dataDir", "walDir"] as const) {
    const [literal, expanded] = [literalDirs[field], expandedDirs[field]];
    if (literal === expanded || !(await hasData(literal))) continue;

    const source = locations[field] ?? locations.name;
    if (expanded !== "" && (await hasData(expanded))) {
      throw new ConfigError(`${source}: both ${literal} and ${expanded} have data: move one of them away`);
    }

    const text =
      `${source}: the member keeps using ${literal}, which has its data under that literal name; ` +
      `stop it and rename the directory to ${expanded || "member/wal in the data directory"}`;
    notices.push({ level: "warn", message: text, ignored: { text, isMistake: true } });
    kept.set(field, literal);
  }
  return kept;
}

function dirsOf(values: ReadonlyMap<FieldName, unknown>): { dataDir: string; walDir: string } {
  const name = values.get("name") ?? options.name.default;
  return {
    dataDir: String(values.get("dataDir") || `${name}.etcd`),
    walDir: String(values.get("walDir") ?? ""),
  };
}

/** The `--only` option: in every suite, a regular expression over the names of its checks or groups. */

/**
 * Returns the names that `pattern` matches, in their given order, or `defaults` if there is no pattern. If
 * nothing matches, prints the names and exits with status 2.
 */
export function select(
  names: readonly string[],
  pattern: string | undefined,
  defaults: readonly string[] = names,
): readonly string[] {
  if (pattern === undefined) return defaults;

  const selected = names.filter((name) => new RegExp(pattern).test(name));
  if (selected.length > 0) return selected;

  printNoMatch(names);
  process.exit(2);
}

export function printNoMatch(names: readonly string[]): void {
  console.error("the pattern matches none of these names:");
  for (const name of names) console.error(`  ${name}`);
}

/** Recognizes a path that a shell or another program was expected to rewrite, and has not. */

const leadingMistakes: readonly (readonly [RegExp, string])[] = [
  [/^["'`“”‘’]/, "it starts with a quote: remove the quotes"],
  [/^\s/, "it starts with white space: remove that"],
  [/^~/, 'only a shell expands "~": write the full path'],
  [/^[$%]/, "it starts with a variable that nothing has expanded: write its value"],
  [/^:memory:/, "that name has a meaning only to SQLite"],
  // A single letter is a drive of Windows.
  [/^[a-z][a-z0-9+.-]+:([/\\]|$)|^file:/i, "it is a URL: write a path"],
];

/** `$NAME`, `$(NAME)` and `%NAME%`, as shells, Kubernetes and Windows write them. */
const reference = /[/\\]\$[A-Z_][A-Z0-9_]*(?=[/\\.]|$)|\$\(\w+\)|%[A-Z_]\w{2,}%/;

const unexpanded = "it has a variable that nothing has expanded: write its value";

/**
 * Returns why `location` is probably not meant literally, if it has a variable anywhere.
 * @param isExpanded Whether it comes from a configuration file, where only an escape leaves a `${`.
 */
export function referenceMistake(location: string, isExpanded: boolean): string | undefined {
  if (!isExpanded) return reference.test(location) || location.includes("${") ? unexpanded : undefined;
  return reference.test(location) ? `${unexpanded}, or the form \${NAME}` : undefined;
}

/** Returns why `path` is probably not meant literally. With `./` before it, its start is taken as it is. */
export function pathMistake(path: string, isExpanded = false): string | undefined {
  return leadingMistakes.find(([pattern]) => pattern.test(path))?.[1] ?? referenceMistake(path, isExpanded);
}

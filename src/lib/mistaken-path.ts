/** Recognizes a path that a shell or another program was expected to rewrite, and has not. */

const pathMistakes: readonly (readonly [RegExp, string])[] = [
  [/^["'`“”‘’]/, "it starts with a quote: remove the quotes"],
  [/^\s/, "it starts with white space: remove that"],
  [/\p{Cc}/u, "it has a control character, as a file with CRLF leaves one: remove that"],
  [/^~/, 'only a shell expands "~": write the full path'],
  [/^[$%]/, "it starts with a variable that nothing has expanded: write its value"],
  [/^:memory:/, "that name has a meaning only to SQLite"],
  // A single letter is a drive of Windows.
  [/^[a-z][a-z0-9+.-]+:([/\\]|$)|^file:/i, "it is a URL: write a path"],
  [/^s3\/\//i, "it lacks the colon of s3://"],
  [/^[\w.-]+@[\w.-]+:/, "it is on another host: mount that directory, and write its path"],
];

/** The references of shells, Kubernetes, Windows, systemd and templates. */
const references: readonly RegExp[] = [
  /(?<![A-Za-z0-9])\$[A-Za-z_]|\$[A-Z_]{2}/,
  /\$\(/,
  /%[A-Z_]\w{2,}%/,
  /%[Hilm](?![A-Za-z0-9])/,
  /\{\{/,
];

/** The same as a whole text, and the references of Rails, Concourse, build tools and stores of secrets. */
const placeholders: readonly RegExp[] = [
  /^\$(?:env:)?[A-Za-z_]\w*$/,
  /^\$\(.+\)$/s,
  /^%(?:[A-Za-z_]\w*%|[Hilm])$/,
  /^\{[{%].*[%}]\}$/s,
  /^<%.*%>$/s,
  /^%env\(.+\)%$|^%\(\w+\)s$|^%\{.+\}$|^\$__\w+\{.+\}$|^\{cipher\}|^@\w+(?:\.\w+)+@$/,
  /^\(\(.+\)\)$|^#\{.+\}#?$|^@[A-Z_][A-Z0-9_]*@$|^__[A-Z][A-Z0-9_]*__$/,
  /^ENC[[(].+[\])]$|^<(?:path|secret):.+>$|^(?:op|ref\+\w+):\/\/|^vault:.+#/,
];

/** Whether all of `text` is a reference that another program was expected to replace. */
export const isPlaceholder = (text: string): boolean => placeholders.some((pattern) => pattern.test(text));

const unexpanded = "it has a variable that nothing has expanded: write its value";

/**
 * Returns why `location` is probably not meant literally, if it has a variable or a quote anywhere.
 * @param isExpanded Whether it comes from a configuration file, where only an escape leaves a `${`.
 */
export function referenceMistake(location: string, isExpanded: boolean): string | undefined {
  if (location.includes('"')) return "it has a quote: remove the quotes";

  const hasReference = references.some((pattern) => pattern.test(location));
  if (!isExpanded) return hasReference || location.includes("${") ? unexpanded : undefined;
  return hasReference ? `${unexpanded}, or the form \${NAME}` : undefined;
}

/** Returns why `path` is probably not meant literally. With `./` before it, its start is taken as it is. */
export function pathMistake(path: string, isExpanded = false): string | undefined {
  return pathMistakes.find(([pattern]) => pattern.test(path))?.[1] ?? referenceMistake(path, isExpanded);
}

/**
 * The last filter of logs and error texts. An operator may give a secret in any place, and whatever rejects
 * it there may quote it.
 */

/** Each pattern's first group is kept, so that the reader sees what was given. */
const patterns = [
  /(etclite-(?:secret|join)-\d+(?::|%3A))[\w-]+/gi,
  // A JWT's header is base64 of `{"`. It must begin a run of base64, or a client's "eyJ-eyJ-..." would take
  // quadratic time.
  /(?<![\w-])(-*eyJ)[\w-]{8,}\.[\w-]+\.[\w-]+/g,
  /(AGE-SECRET-KEY-(?:PQ-)?1)\w+/gi,
  /(BEGIN [A-Z ]{0,20}PRIVATE KEY-----)(?:[\w\s+/=]|\\[nr])+/g,
];

/** Hides cluster secrets, join tokens, JWTs and private keys, which are recognizable wherever they appear. */
export function withoutSecrets(text: string): string {
  let result = text;
  for (const pattern of patterns) result = result.replace(pattern, "$1...");
  return result;
}

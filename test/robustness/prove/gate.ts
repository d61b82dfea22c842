/** Decides whether the recorded results allow a release. */
import type { Guarantee } from "./guarantees.ts";
import type { Proof } from "./page.ts";

const limitationsHeading = "Status and limitations";

/** Returns the guarantees that have no result, whether passed or failed, for the sources whose `codeHash` is `code`. */
export const outdated = ({ guarantees, results }: Proof, code: string): Guarantee[] =>
  guarantees.filter(({ command }) => results[command]?.code !== code);

/**
 * Returns a message for each guarantee that prevents a release. A failed run, even if a later one passed, is accepted only if
 * the limitations in `readme` describe it. The title, which means nothing to a new reader, follows the sentence in a comment.
 */
export function releaseBlockers(proof: Proof, code: string, readme: string): string[] {
  const stale = outdated(proof, code);
  const limitations = readme.split(/^## /m).find((section) => section.startsWith(limitationsHeading)) ?? "";
  return proof.guarantees.flatMap((guarantee) => {
    const { title, command } = guarantee;
    if (stale.includes(guarantee)) return `${title}: no result for the current code; run npm run prove`;
    const marker = `<!-- failed: ${title} -->`;
    if (proof.results[command]!.failures === 0 || limitations.includes(`. ${marker}`)) return [];
    return `${title}: failed; fix it, or describe it under "${limitationsHeading}" in README.md, in a sentence followed by ${marker}`;
  });
}

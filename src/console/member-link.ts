/** Links to the consoles of other members. */
import type { Member } from "../codec/gen/plain.ts";

/** Returns the URL of a view in `member`'s console, or undefined if this page may link to none. */
export function consoleUrl({ clientURLs }: Member, view: string): string | undefined {
  // The user signs in on the linked page, so a console with TLS links to none without.
  const schemes = location.protocol === "https:" ? /^https:/ : /^https?:/;
  const url = clientURLs.find((candidate) => schemes.test(candidate));
  return url && `${url}/console#/${view}`;
}

/** Links to the consoles of other members. */
import type { Member } from "../codec/gen/plain.ts";
import { h } from "./dom.ts";

/** Returns the URL of a view in `member`'s console, or undefined if this page may link to none. */
export function consoleUrl({ clientURLs }: Member, view: string): string | undefined {
  // The user signs in on the linked page, so a console with TLS links to none without.
  const schemes = location.protocol === "https:" ? /^https:/ : /^https?:/;
  const url = clientURLs.find((candidate) => schemes.test(candidate));
  return url && `${url}/console#/${view}`;
}

/** Returns a link to the console of each of `members` that has one. */
export function consoleLinks(members: readonly Member[]): HTMLElement[] {
  return members.flatMap((member) => {
    const href = consoleUrl(member, "cluster");
    return href === undefined ? [] : h("a", { class: "button small", href }, `Open ${member.name}`);
  });
}

/** A list of keys that starts short, and can show all of them. */
import { h } from "../dom.ts";
import { countText, keyText } from "../key-texts.ts";
import { keysLink } from "../keys-link.ts";

const keysAtFirst = 5;
const keysPerClick = 500;

export function keyList(keys: readonly string[], { hasLinks = false } = {}): HTMLElement {
  const itemOf = (key: string) =>
    hasLinks ? h("a", { href: keysLink({ key }) }, keyText(key)) : h("div", {}, keyText(key));
  const more = h("button", { type: "button", class: "small", onclick: () => show(keysPerClick) });
  let shown = 0;

  function show(count: number): void {
    more.before(...keys.slice(shown, shown + count).map(itemOf));
    shown += count;
    more.textContent = `and ${countText(keys.length - shown)} more`;
    if (shown >= keys.length) more.remove();
  }

  const list = h("div", { class: "key-list mono scroll" }, more);
  show(keysAtFirst);
  return list;
}

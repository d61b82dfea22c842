/** Renders a row of labelled values. */
import { h } from "./dom.ts";

export interface Fact {
  readonly name: string;
  readonly text: string | HTMLElement;
  /** Secondary text, shown smaller below the value. */
  readonly more?: string | HTMLElement;
  /** The value needs the operator's attention. */
  readonly isBad?: boolean;
}

export function factList(facts: readonly Fact[]): HTMLElement {
  return h(
    "dl",
    { class: "facts" },
    facts.map(({ name, text, more, isBad }) =>
      h(
        "div",
        { class: isBad ? "bad" : undefined },
        h("dt", {}, name),
        h("dd", {}, text, more !== undefined && h("small", {}, more)),
      ),
    ),
  );
}

/** The question before a change that the server cannot make conditional, such as one of users or members. */
import { pause } from "../../client/waiting.ts";
import { type DialogOptions, h, patch, showDialog } from "../dom.ts";
import { whileVisible } from "../live.ts";

const rereadMs = 2_000;

export interface EffectQuestion extends Omit<DialogOptions, "text" | "body"> {
  /** Reads the current state, and returns paragraphs about what the change would do to it. */
  readonly effect: () => Promise<readonly string[]>;
}

/** Shows the effect, and reads it again before `submit`. Another effect needs another confirmation. */
export async function confirmEffect({ effect, submit, ...options }: EffectQuestion): Promise<void> {
  const body = h("div", {});
  let shown: readonly string[] = [];
  const show = (paragraphs: readonly string[]) => {
    shown = paragraphs;
    patch(
      body,
      paragraphs.map((text) => h("p", {}, text)),
    );
  };
  show(await effect());

  // A disabled button cannot repeat its check, so the dialog follows the state that has disabled it.
  const closed = new AbortController();
  const followObstacle = async (visible: AbortSignal) => {
    await pause(rereadMs, visible);
    if (visible.aborted || options.isReady?.() !== false) return;

    show(await effect());
    body.dispatchEvent(new Event("change", { bubbles: true }));
  };
  void whileVisible(closed.signal, followObstacle, () => {});

  await showDialog({
    ...options,
    body,
    async submit(values, running) {
      const now = await effect();
      running.signal.throwIfAborted();
      if (now.join("\n") === shown.join("\n")) return submit(values, running);

      show(now);
      throw new Error("The effect has changed since the question. Read it again before you confirm.");
    },
  });
  closed.abort();
}

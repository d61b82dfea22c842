/** Keeps the keyboard's position when the focused control is redrawn. */

const nameOf = (control: Element): string | null => control.ariaLabel ?? control.textContent;

/**
 * Call after `control` may have left the page. Focuses it, or else its only successor of the same name in
 * `within`, or else the view.
 */
export function restoreFocus(control: Element | null, within: ParentNode): void {
  if (!(control instanceof HTMLElement) || control === document.body) return;

  const successors = control.isConnected
    ? [control]
    : [...within.querySelectorAll<HTMLElement>(control.localName)].filter(
        (other) => nameOf(other) === nameOf(control),
      );
  const target = successors.length === 1 ? successors[0] : document.querySelector("main");
  target?.focus({ preventScroll: true });
}

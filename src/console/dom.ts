/**
 * DOM construction helpers. Content is only ever set as text or properties, so stored data is never parsed as
 * HTML.
 */
import { childController } from "../client/waiting.ts";
import { errorText } from "./error-text.ts";
import { restoreFocus } from "./focus.ts";

type Child = Node | string | number | undefined | false | null;
type Properties = Readonly<Record<string, unknown>>;

/** Creates an element, as in `h("button", { class: "quiet", onclick: f, "aria-label": "Close" }, "x")`. */
export function h<Name extends keyof HTMLElementTagNameMap>(
  name: Name,
  properties: Properties = {},
  ...children: readonly (Child | readonly Child[])[]
): HTMLElementTagNameMap[Name] {
  const element = document.createElement(name);
  apply(element, properties);
  append(element, children);
  return element;
}

/** Creates a table header. A column with an empty name holds buttons. */
export function tableHead(names: readonly string[]): HTMLElement {
  const cells = names.map((name) => (name === "" ? h("td", {}) : h("th", { scope: "col" }, name)));
  return h("thead", {}, h("tr", {}, cells));
}

const svgSpace = "http://www.w3.org/2000/svg";

export function svg(name: string, attributes: Properties = {}, ...children: readonly Child[]): SVGElement {
  const element = document.createElementNS(svgSpace, name);
  apply(element, attributes);
  append(element, children);
  return element;
}

function apply(element: Element, properties: Properties): void {
  for (const [name, value] of Object.entries(properties)) {
    if (value === undefined || value === false) continue;
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value as EventListener);
    else if (name === "value") (element as HTMLInputElement).value = String(value);
    else element.setAttribute(name, value === true ? "" : String(value));
  }
}

function append(element: Element, children: readonly (Child | readonly Child[])[]): void {
  for (const child of children.flat()) {
    if (child === undefined || child === false || child === null) continue;
    element.append(child instanceof Node ? child : String(child));
  }
}

export function replace(parent: Element, ...children: readonly (Child | readonly Child[])[]): void {
  const focused = parent.contains(document.activeElement) ? document.activeElement : null;
  parent.replaceChildren();
  append(parent, children);
  restoreFocus(focused, parent);
}

/**
 * Like `replace`, but keeps the nodes that are unchanged, and with them the user's selection of text. A kept
 * button has its old handler, so its attributes must identify what it acts on.
 */
export function patch(parent: Element, ...children: readonly (Child | readonly Child[])[]): void {
  const focused = parent.contains(document.activeElement) ? document.activeElement : null;
  patchChildren(parent, h("div", {}, ...children));
  restoreFocus(focused, parent);
}

function patchChildren(parent: Node, model: Node): void {
  const [present, wanted] = [[...parent.childNodes], [...model.childNodes]];
  for (const surplus of present.slice(wanted.length)) surplus.remove();

  for (const [at, node] of wanted.entries()) {
    const old = present[at];
    const isSameContainer =
      !(node instanceof HTMLButtonElement) && old?.cloneNode().isEqualNode(node.cloneNode());
    if (old === undefined) parent.appendChild(node);
    else if (isSameContainer) patchChildren(old, node);
    else if (!old.isEqualNode(node)) old.replaceWith(node);
  }
}

/** Replaces the content of `parent` with a card that stays until the user closes it. */
export function showCard(parent: Element, title: string, content: readonly Child[]): void {
  const close = h("button", { class: "quiet small", onclick: () => replace(parent) }, "Close");
  const header = h("header", { class: "row" }, h("h2", { class: "grow" }, title), close);
  replace(parent, h("section", { class: "card", "aria-label": title }, header, content));
  parent.scrollIntoView({ block: "nearest" });
}

/** The notification area at the bottom of the page, announced by screen readers. */
export const notices = h("div", { class: "notices", role: "status", "aria-live": "polite" });

export function notify(text: string, kind: "good" | "bad" = "good"): void {
  const notice = h("div", { class: `notice ${kind}` }, text);
  notices.append(notice);

  // The notifications are off the page while the user has to log in.
  const removeLater = (): void => {
    const wasShown = notices.isConnected;
    const remove = () => (wasShown && notices.isConnected ? notice.remove() : removeLater());
    setTimeout(remove, kind === "good" ? 3_000 : 8_000);
  };
  removeLater();
}

interface Offer {
  /** The keys that the button acts on. */
  readonly subject: string;
  readonly button: string;
  /** Resolves to whether the notification has served its purpose. */
  readonly run: () => Promise<boolean>;
}

let lastingNotice: HTMLElement | undefined;

/** Shows a notification until the user closes it, or the next one of this kind replaces it. */
export function notifyUntilClosed(text: string, offer?: Offer): void {
  const accept = action(async () => {
    const isDone = await offer!.run();
    if (isDone) notice.remove();
  });
  const notice = h(
    "div",
    { class: "notice lasting row" },
    h("span", { class: "grow" }, text, " ", offer && h("small", { class: "mono" }, offer.subject)),
    offer && h("button", { class: "small primary", onclick: accept }, offer.button),
    h("button", { class: "small", onclick: () => notice.remove() }, "Close"),
  );
  lastingNotice?.remove();
  lastingNotice = notice;
  notices.append(notice);
}

/** Runs a task that has no dialog. Its progress is a notification, with a button that cancels it. */
export async function withProgress<Result>(run: (running: Running) => Promise<Result>): Promise<Result> {
  const cancelled = new AbortController();
  const text = h("span", { class: "grow progress" });
  const cancel = h(
    "button",
    { class: "small", onclick: () => cancelled.abort(new Error("Cancelled.")) },
    "Cancel",
  );
  const notice = h("div", { class: "notice lasting row" }, text, cancel);
  const report = (progress: string) => {
    cancelled.signal.throwIfAborted();
    text.textContent = progress;
    if (!notice.isConnected) notices.append(notice);
  };

  try {
    const result = await run({ signal: cancelled.signal, report });
    cancelled.signal.throwIfAborted();
    return result;
  } finally {
    notice.remove();
  }
}

/** Wraps a button's handler: disables the button while it runs and shows any error as a notification. */
export function action(run: () => Promise<unknown>): (event: Event) => void {
  return (event) => {
    event.preventDefault();
    const button = event.currentTarget instanceof HTMLButtonElement ? event.currentTarget : undefined;
    if (button?.ariaDisabled) return;

    // With `disabled`, the button would lose the focus.
    if (button) button.ariaDisabled = "true";
    run()
      .catch((error: unknown) => notify(errorText(error), "bad"))
      .finally(() => {
        if (button) button.ariaDisabled = null;
      });
  };
}

export interface Field {
  readonly name: string;
  readonly label: string;
  readonly type?: "text" | "password" | "number" | "textarea" | "checkbox";
  readonly value?: string;
  readonly hint?: string;
  readonly required?: boolean;
  readonly choices?: readonly string[];
  /** Replaces the native input. */
  readonly control?: Control;
  /** Buttons below the input. */
  readonly tools?: HTMLElement;
}

interface Control {
  readonly element: HTMLElement;
  read(): string;
  focus?(): void;
  /** Called when the dialog closes. */
  destroy?(): void;
}

/**
 * Called when a dialog closes after its view was replaced, which happens if the user had to log in while it
 * was open.
 */
export const viewStale: { handle: () => void } = { handle: () => {} };

/** Connects a running `submit` to its dialog. */
export interface Running {
  /** Aborts when the dialog closes. */
  readonly signal: AbortSignal;
  /** Shows a progress message. */
  readonly report: (text: string) => void;
}

export interface DialogOptions {
  readonly title: string;
  /** One or more paragraphs. */
  readonly text?: string | readonly string[];
  readonly body?: HTMLElement;
  readonly fields?: readonly Field[];
  readonly button: string;
  /** The text of the button that cancels. */
  readonly cancel?: string;
  readonly danger?: boolean;
  /** The dialog cannot be cancelled. */
  readonly mandatory?: boolean;
  /** Whether the button is enabled. Called at first, and after each input. By default it is. */
  readonly isReady?: () => boolean;
  /** Closes the dialog. */
  readonly signal?: AbortSignal;
  readonly submit: (values: Readonly<Record<string, string>>, running: Running) => Promise<void>;
}

/** An error of `submit`, with content that the dialog shows below the message. */
export class DetailedError extends Error {
  readonly detail: HTMLElement | undefined;

  constructor(message: string, detail: HTMLElement | undefined) {
    super(message);
    this.detail = detail;
  }
}

const slowSubmitMs = 1_000;

/**
 * Shows a modal form. Resolves when `submit` has succeeded or the user has cancelled. Typed text is discarded
 * only after the user confirms that.
 */
export function showDialog(options: DialogOptions): Promise<void> {
  // An action that was still loading must not show its key above the login.
  if (areDialogsSuspended && !options.mandatory) return Promise.resolve();

  const view = document.querySelector("main")?.lastElementChild;
  const closed = childController(options.signal);
  const { signal } = closed;
  const progress = h("p", { class: "dim progress", role: "status" });
  const problem = h("p", { class: "problem", role: "alert" });
  const detail = h("div", {});
  const { fields, read, hasEdits, destroy } = createFields(options.fields ?? []);
  const dismiss = async () => {
    if (!options.mandatory && (!hasEdits() || (await userConfirms(discardQuestion)))) closed.abort();
  };
  const submit = h("button", { class: options.danger ? "danger" : "primary" }, options.button);
  const showReadiness = () => {
    submit.disabled = fields.inert || options.isReady?.() === false;
  };
  const setBusy = (isBusy: boolean) => {
    fields.inert = isBusy;
    if (options.body) options.body.inert = isBusy;
    showReadiness();
  };
  const showWaiting = () => {
    const isCoveredByDialog = [...openDialogs.keys()].at(-1) !== dialog;
    if (fields.inert && !isCoveredByDialog && !progress.hasChildNodes())
      replace(progress, "Waiting for the member…");
  };
  const onsubmit = (event: Event) => {
    event.preventDefault();
    const focused = document.activeElement as HTMLElement | null;
    // Text typed from now on would be lost when the dialog closes.
    setBusy(true);
    for (const part of [problem, detail]) replace(part);
    setTimeout(showWaiting, slowSubmitMs);
    options.submit(read(), { signal, report: (text) => replace(progress, text) }).then(
      () => closed.abort(),
      (error: unknown) => {
        // A request that was already sent can still fail after its dialog has closed.
        if (signal.aborted && error !== signal.reason) notify(errorText(error), "bad");
        replace(progress);
        replace(problem, errorText(error));
        replace(detail, error instanceof DetailedError && error.detail);
        setBusy(false);
        focused?.focus();
      },
    );
  };
  const cancel =
    !options.mandatory && h("button", { type: "button", onclick: dismiss }, options.cancel ?? "Cancel");
  const paragraphs = [options.text ?? []].flat().map((text) => h("p", {}, text));
  const content = [
    options.body,
    fields,
    progress,
    problem,
    detail,
    h("div", { class: "row wrap end" }, cancel, submit),
  ];
  const handlers = { onsubmit, oninput: showReadiness, onchange: showReadiness };
  const form = h("form", handlers, h("h2", {}, options.title), paragraphs, content);
  const dialog = h("dialog", { "aria-label": options.title }, form);
  showReadiness();
  openModal(dialog, dismiss, signal);
  openDialogs.set(dialog, { hasEdits, close: () => closed.abort() });
  options.fields?.[0]?.control?.focus?.();
  window.addEventListener(
    "beforeunload",
    (event) => !options.mandatory && hasEdits() && event.preventDefault(),
    { signal },
  );
  return new Promise((resolve) => {
    signal.addEventListener("abort", () => {
      openDialogs.delete(dialog);
      destroy();
      resolve();
      if (view?.isConnected === false && openDialogs.size === 0) viewStale.handle();
    });
  });
}

const openDialogs = new Map<HTMLDialogElement, { hasEdits(): boolean; close(): void }>();
let areDialogsSuspended = false;

export function closeDialogs(): void {
  for (const { close } of [...openDialogs.values()].reverse()) close();
}

/** Takes the dialogs with typed text off the page until `resumeDialogs`, and closes the others. */
export function suspendDialogs(): void {
  areDialogsSuspended = true;
  for (const [dialog, { hasEdits, close }] of [...openDialogs].reverse()) {
    dialog.close();
    dialog.remove();
    if (!hasEdits()) close();
  }
}

export function resumeDialogs(): void {
  areDialogsSuspended = false;
  for (const dialog of openDialogs.keys()) {
    if (dialog.isConnected) continue;
    document.body.append(dialog);
    dialog.showModal();
  }
}

function createFields(all: readonly Field[]) {
  const controls = all.map((field) => [field, field.control ?? nativeControl(field)] as const);
  const read = () => Object.fromEntries(controls.map(([field, control]) => [field.name, control.read()]));
  const initial = read();
  const typed = controls.filter(([{ type, choices }]) => type !== "checkbox" && !choices);
  return {
    fields: h(
      "div",
      {},
      controls.flatMap(([field, { element }]) => [labelled(field, element), field.tools]),
    ),
    read,
    hasEdits: () => typed.some(([{ name }, control]) => control.read() !== initial[name]),
    destroy() {
      for (const [, control] of controls) control.destroy?.();
    },
  };
}

const discardQuestion = { title: "Discard your changes?", button: "Discard", cancel: "Keep editing" };

/** Resolves to whether the user confirms an action that loses data. */
export async function userConfirms(question: Omit<DialogOptions, "submit">): Promise<boolean> {
  let isConfirmed = false;
  const submit = async () => {
    isConfirmed = true;
  };
  await showDialog({ ...question, danger: true, submit });
  return isConfirmed;
}

/** Keeps `dialog` open until `closed` aborts. Escape and a phone's back gesture only call `dismiss`. */
function openModal(dialog: HTMLDialogElement, dismiss: () => void, closed: AbortSignal): void {
  const onKey = (event: KeyboardEvent) => {
    if (event.key !== "Escape" || event.defaultPrevented || event.isComposing) return;
    if ([...document.querySelectorAll("dialog")].at(-1) !== dialog) return;
    event.preventDefault();
    if (!event.repeat) dismiss();
  };
  document.addEventListener("keydown", onKey, { signal: closed });
  // A page cannot prevent every `cancel` event, so a dialog that the browser has closed is opened again.
  const reopen = () => {
    const isSuspended = !dialog.isConnected;
    if (isSuspended || dialog.open) return;
    dialog.showModal();
    dismiss();
  };
  dialog.addEventListener("close", reopen, { signal: closed });
  const opener = document.activeElement;
  closed.addEventListener("abort", () => {
    dialog.close();
    dialog.remove();
    restoreFocus(opener, document);
  });
  document.body.append(dialog);
  dialog.showModal();
}

const labelled = ({ type, label, hint }: Field, input: HTMLElement): HTMLElement =>
  h(
    "label",
    { class: type === "checkbox" ? "check" : "" },
    h("span", {}, label),
    input,
    hint && h("small", {}, hint),
  );

function nativeControl(field: Field): Control {
  const element = inputFor(field);
  return { element, read: () => valueIn(element) };
}

type Input = HTMLInputElement | HTMLTextAreaElement | HTMLSelectElement;

function inputFor(field: Field): Input {
  const { name, type = "text", value = "", required } = field;
  if (field.choices) {
    return h(
      "select",
      { name },
      field.choices.map((choice) => h("option", { value: choice, selected: choice === value }, choice)),
    );
  }
  if (type === "textarea") return h("textarea", { name, value, rows: 8, spellcheck: "false", required });
  if (type === "checkbox") return h("input", { name, type, checked: value === "true" });
  const secret = type === "password" ? { autocomplete: "current-password" } : { autocomplete: "off" };
  return h("input", { name, type, value, required, spellcheck: "false", autocapitalize: "off", ...secret });
}

const valueIn = (input: Input): string =>
  input instanceof HTMLInputElement && input.type === "checkbox" ? String(input.checked) : input.value;

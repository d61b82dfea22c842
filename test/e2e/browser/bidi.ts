/**
 * Drives one tab of Firefox over WebDriver BiDi. Playwright's BiDi client cannot: it needs commands that
 * Firefox ESR does not have.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { killOnExit } from "../../framework/exec.ts";

const patience = { timeoutMs: 60_000, intervalMs: 100 };

export interface Tab extends AsyncDisposable {
  /** The page's uncaught errors. */
  readonly problems: readonly string[];
  goto(url: string): Promise<unknown>;
  /** Waits until an element that matches `selector` contains `text`. */
  waitFor(selector: string, text: string): Promise<void>;
  /** Clicks the last enabled element that matches `selector`, and has exactly this text if one is given. */
  click(selector: string, text?: string): Promise<void>;
  type(text: string): Promise<unknown>;
  textOf(selector: string): Promise<unknown>;
}

interface Message {
  readonly id?: number;
  readonly type: "success" | "error" | "event";
  readonly message?: string;
  readonly result?: unknown;
  readonly params?: { readonly type: string; readonly text: string };
}

interface RemoteValue {
  readonly value?: unknown;
  readonly sharedId?: string;
}

async function connect(url: string, problems: string[]) {
  const socket = new WebSocket(url);
  await once(socket, "open");

  const calls = new Map<number, PromiseWithResolvers<unknown>>();
  socket.addEventListener("message", ({ data }) => {
    const { id = 0, type, message, result, params } = JSON.parse(String(data)) as Message;
    if (type === "success") calls.get(id)!.resolve(result);
    else if (type === "error") calls.get(id)!.reject(new Error(message));
    else if (params?.type === "javascript") problems.push(params.text);
  });

  return <Result>(method: string, params: object): Promise<Result> => {
    const id = calls.size + 1;
    calls.set(id, Promise.withResolvers());
    socket.send(JSON.stringify({ id, method, params }));
    return calls.get(id)!.promise as Promise<Result>;
  };
}

export async function openFirefox(executable: string, profile: string): Promise<Tab> {
  mkdirSync(profile, { recursive: true });
  const flags = ["--headless", "--no-remote", "--profile", profile, "--remote-debugging-port=0"];
  const child = spawn(executable, flags, { stdio: ["ignore", "ignore", "pipe"] });
  killOnExit(child);
  const exited = once(child, "exit");

  let log = "";
  child.stderr.on("data", (chunk) => (log += chunk));
  const address = () => /BiDi listening on (\S+)/.exec(log)?.[1];
  await eventually("Firefox listens", () => address() !== undefined, patience);

  const problems: string[] = [];
  const send = await connect(`${address()}/session`, problems);
  await send("session.new", { capabilities: {} });
  await send("session.subscribe", { events: ["log.entryAdded"] });
  const { context } = await send<{ context: string }>("browsingContext.create", { type: "tab" });

  const evaluate = async (expression: string): Promise<RemoteValue> => {
    const request = { expression, target: { context }, awaitPromise: false };
    return (await send<{ result?: RemoteValue }>("script.evaluate", request)).result ?? {};
  };
  const find = async (selector: string, condition: string): Promise<RemoteValue> => {
    const expression = `[...document.querySelectorAll(${JSON.stringify(selector)})].findLast((one) => ${condition})`;
    let found: RemoteValue = {};
    const exists = async () => {
      found = await evaluate(expression);
      return found.sharedId !== undefined;
    };
    await eventually(expression, exists, patience);
    return found;
  };
  const perform = (type: string, actions: object[]) =>
    send("input.performActions", { context, actions: [{ type, id: type, actions }] });

  return {
    problems,
    goto: (url) => send("browsingContext.navigate", { context, url, wait: "complete" }),
    async waitFor(selector, text) {
      await find(selector, `one.textContent.includes(${JSON.stringify(text)})`);
    },
    async click(selector, text) {
      const hasText = text === undefined ? "true" : `one.textContent === ${JSON.stringify(text)}`;
      const { sharedId } = await find(selector, `!one.disabled && !one.ariaDisabled && ${hasText}`);
      await perform("pointer", [
        { type: "pointerMove", x: 0, y: 0, origin: { type: "element", element: { sharedId } } },
        { type: "pointerDown", button: 0 },
        { type: "pointerUp", button: 0 },
      ]);
    },
    type: (text) =>
      perform(
        "key",
        [...text].flatMap((value) => [
          { type: "keyDown", value },
          { type: "keyUp", value },
        ]),
      ),
    textOf: async (selector) =>
      (await evaluate(`document.querySelector(${JSON.stringify(selector)}).textContent`)).value,
    async [Symbol.asyncDispose]() {
      child.kill();
      await exited;
    },
  };
}

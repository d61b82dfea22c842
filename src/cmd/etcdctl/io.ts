/** A command's input, output and environment. */

import { writeSync } from "node:fs";
import { withoutSecrets } from "../../lib/without-secrets.ts";
import { bytesOf, wordOf } from "./words.ts";

export interface CtlIo {
  out(data: string | Uint8Array): void;
  err(text: string): void;
  /**
   * Reads a line from stdin without its newline, including an unterminated last line. Returns undefined at
   * EOF.
   */
  readLine(): Promise<InputLine | undefined>;
  /** Reads the rest of stdin. */
  readAll(): Promise<Uint8Array>;
  /** Prompts for input without echoing it. */
  promptSecret(prompt: string): Promise<string>;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Whether stderr is a terminal, in which case progress is shown. */
  readonly isTerminal: boolean;
  /** Set if stdout is a terminal. */
  readonly screen?: Screen | undefined;
}

export interface Screen {
  readonly columns: number;
  /** Calls `callback` for each key press, without echo, until the returned function is called. */
  onKey(callback: (key: string) => void): () => void;
}

interface InputLine {
  /** Decoded with `wordOf`. */
  readonly text: string;
  /** False for a last line without a newline. */
  readonly isComplete: boolean;
}

/** Returns the I/O of the current process. */
export function processIo(): CtlIo {
  const input = new InputReader();
  return {
    out: (data) => writeAll(1, data),
    err: (text) => writeAll(2, withoutSecrets(text)),
    readLine: () => input.line(),
    readAll: () => input.all(),
    promptSecret: (prompt) => (process.stdin.isTTY ? promptSecret(prompt) : promptFromPipe(prompt, input)),
    env: process.env,
    isTerminal: process.stderr.isTTY === true,
    screen: process.stdout.isTTY ? terminalScreen : undefined,
  };
}

const terminalScreen: Screen = {
  get columns() {
    return process.stdout.columns;
  },
  onKey(callback) {
    const { stdin } = process;
    if (!stdin.isTTY) return () => {};
    const onData = (bytes: Buffer): void => {
      for (const key of bytes.toString("latin1")) callback(key);
    };
    stdin.setRawMode(true);
    stdin.on("data", onData);
    return () => {
      stdin.setRawMode(false);
      stdin.removeListener("data", onData);
      stdin.pause();
    };
  },
};

/**
 * Writes all of `data`, waiting while a pipe is full. Exits the process on EPIPE or any other write error.
 */
function writeAll(fd: number, data: string | Uint8Array): void {
  const bytes = typeof data === "string" ? bytesOf(data) : data;
  for (let at = 0; at < bytes.length; ) {
    try {
      at += writeSync(fd, bytes, at);
    } catch (error) {
      const { code } = error as { code?: string };
      if (code === "EPIPE") process.exit(141);
      if (code !== "EAGAIN") {
        if (fd === 1) writeAll(2, `Error: cannot write output: ${(error as Error).message}\n`);
        process.exit(1);
      }
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
    }
  }
}

class InputReader {
  #rest = Buffer.alloc(0);
  #isOver = false;
  #chunks: AsyncIterator<Buffer> | undefined;

  async #more(): Promise<boolean> {
    if (this.#isOver) return false;
    this.#chunks ??= process.stdin[Symbol.asyncIterator]() as AsyncIterator<Buffer>;
    const { done, value } = await this.#chunks.next();
    if (done) this.#isOver = true;
    else this.#rest = Buffer.concat([this.#rest, value]);
    return !done;
  }

  async line(): Promise<InputLine | undefined> {
    for (;;) {
      const end = this.#rest.indexOf(10);
      if (end >= 0) {
        const text = wordOf(this.#rest.subarray(0, end));
        this.#rest = this.#rest.subarray(end + 1);
        return { text, isComplete: true };
      }
      if (await this.#more()) continue;
      if (this.#rest.length === 0) return undefined;
      const text = wordOf(this.#rest);
      this.#rest = Buffer.alloc(0);
      return { text, isComplete: false };
    }
  }

  async all(): Promise<Uint8Array> {
    while (await this.#more());
    return this.#rest;
  }
}

const backspace = [8, 127];
const controlC = 3;
/** Line feed, carriage return, Ctrl+D and Ctrl+C. */
const endsInput = [10, 13, 4, controlC];

/** Reads the secret from stdin when that is not a terminal. */
async function promptFromPipe(prompt: string, input: InputReader): Promise<string> {
  writeAll(1, prompt);
  const line = await input.line();
  writeAll(1, "\n");
  return line?.text ?? "";
}

/** In raw mode, the terminal does not handle backspace. */
function editLine(line: number[], keys: Uint8Array): void {
  for (const byte of keys) {
    if (backspace.includes(byte)) line.pop();
    else line.push(byte);
  }
}

function promptSecret(prompt: string): Promise<string> {
  const { stdin } = process;
  writeAll(1, prompt);
  return new Promise((resolve, reject) => {
    const typed: number[] = [];
    const end = (): void => {
      stdin.setRawMode(false);
      stdin.pause();
      stdin.removeListener("data", onData);
      writeAll(1, "\n");
    };

    const onData = (chunk: Buffer): void => {
      const endAt = chunk.findIndex((byte) => endsInput.includes(byte));
      editLine(typed, endAt < 0 ? chunk : chunk.subarray(0, endAt));
      if (endAt < 0) return;

      end();
      if (chunk[endAt] === controlC) {
        reject(new Error("interrupted"));
        return;
      }

      // What was typed ahead belongs to the next prompt.
      const rest = chunk.subarray(endAt + 1);
      if (rest.length > 0) stdin.unshift(rest);
      resolve(wordOf(Buffer.from(typed)));
    };

    stdin.setRawMode(true);
    stdin.on("data", onData);
    stdin.resume();
  });
}

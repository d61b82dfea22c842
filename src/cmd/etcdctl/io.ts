/** A command's input, output and environment. */

import { isatty } from "node:tty";
import { errnoMessage } from "../../lib/errno-message.ts";
import { UnusableFileError } from "../../lib/unusable-file-error.ts";
import { withoutSecrets } from "../../lib/without-secrets.ts";
import type { SizeCheck } from "../../runtime/files/read-user-file.ts";
import { cleanUpAtEnd } from "../../runtime/process/fatal-signals.ts";
import { readInput, writeAll } from "../../runtime/process/stdio.ts";
import type { SpareMemory } from "../../runtime/spare-memory.ts";
import { Exit, ExitCode } from "./exit.ts";
import { bytesOf, wordOf } from "./words.ts";

export interface CtlIo {
  /** The caller may reuse `data` afterwards. */
  out(data: string | Uint8Array): void;
  err(text: string): void;
  /**
   * Reads a line from stdin without its newline, including an unterminated last line. Returns undefined at
   * EOF. It may consume input after the line, unless `isExact` leaves that to the next process.
   */
  readLine(options?: { readonly isExact: boolean }): Promise<InputLine | undefined>;
  /** Reads the rest of stdin. It stops with the `UnusableFileError` that `check` throws. */
  readAll(check?: SizeCheck): Promise<Uint8Array>;
  /** Prompts for input without echoing it. */
  promptSecret(prompt: string): Promise<string>;
  /** The memory that is left for the command's job. */
  spareMemory(): Promise<SpareMemory>;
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

/**
 * Returns the I/O of the current process. It uses the runtime's streams only for a terminal; see stdio.ts.
 */
export function processIo(): CtlIo {
  const input = new InputReader();
  return {
    out: (data) => writeAll(1, typeof data === "string" ? bytesOf(data) : data),
    err: (text) => writeAll(2, bytesOf(withoutSecrets(text))),
    readLine: (options) => input.line(options?.isExact ? 1 : lineChunkBytes),
    readAll: (check) => input.all(check),
    promptSecret: (prompt) => promptSecret(prompt, input),
    spareMemory: async () => (await import("../../runtime/spare-memory.ts")).spareMemory,
    env: process.env,
    isTerminal: isatty(2),
    screen: isatty(1) ? terminalScreen : undefined,
  };
}

const terminalScreen: Screen = {
  get columns() {
    return process.stdout.columns;
  },
  onKey(callback) {
    if (!isatty(0)) return () => {};

    const { stdin } = process;
    const onData = (bytes: Buffer): void => {
      for (const key of bytes.toString("latin1")) callback(key);
    };
    const restore = enterRawMode();
    stdin.on("data", onData);
    return () => {
      restore();
      stdin.removeListener("data", onData);
      stdin.pause();
    };
  },
};

/**
 * Turns off the terminal's echo and line editing, until the returned function is called or the process ends.
 */
function enterRawMode(): () => void {
  // A terminal that has hung up has no mode to restore.
  const restore = cleanUpAtEnd(() => isatty(0) && process.stdin.setRawMode(false));
  process.stdin.setRawMode(true);
  return restore;
}

/** The buffer size of Go's bufio, with which etcdctl reads lines. */
const lineChunkBytes = 4096;

function failToRead(error: Error): never {
  if (error instanceof UnusableFileError) throw error;
  throw new Exit(ExitCode.invalidInput, `read /dev/stdin: ${errnoMessage(error)}`);
}

class InputReader {
  #rest: Buffer = Buffer.alloc(0);
  #isOver = false;

  async line(chunkBytes: number): Promise<InputLine | undefined> {
    // The chunks of a long line are joined and searched only once.
    const chunks: Buffer[] = [];
    let end = this.#rest.indexOf(10);
    while (end < 0 && !this.#isOver) {
      chunks.push(this.#rest);
      this.#rest = await readInput(chunkBytes).catch(failToRead);
      this.#isOver = this.#rest.length === 0;
      end = this.#rest.indexOf(10);
    }

    const isComplete = end >= 0;
    const line = Buffer.concat([...chunks, isComplete ? this.#rest.subarray(0, end) : this.#rest]);
    this.#rest = this.#rest.subarray(isComplete ? end + 1 : this.#rest.length);
    return isComplete || line.length > 0 ? { text: wordOf(line), isComplete } : undefined;
  }

  async all(check?: SizeCheck): Promise<Uint8Array> {
    if (this.#isOver) return this.#rest;

    const { readStandardInput } = await import("../../runtime/files/read-user-file.ts");
    const unread = await readStandardInput(check).catch(failToRead);
    this.#isOver = true;
    this.#rest = this.#rest.length === 0 ? unread : Buffer.concat([this.#rest, unread]);
    return this.#rest;
  }
}

/** Reads byte by byte, because what follows the secret belongs to the next prompt or process. */
async function promptSecret(prompt: string, input: InputReader): Promise<string> {
  const restore = isatty(0) ? enterRawMode() : undefined;
  writeAll(1, bytesOf(prompt));
  try {
    if (restore !== undefined) return await readTypedLine();

    // etcdctl drops every carriage return.
    return (await input.line(1))?.text.replaceAll("\r", "") ?? "";
  } finally {
    restore?.();
    writeAll(1, "\n");
  }
}

const backspace = [8, 127];
const controlC = 3;
/** Line feed, carriage return and Ctrl+D. */
const endsInput = [10, 13, 4];

/** In raw mode, the terminal handles neither backspace nor Ctrl+C. */
async function readTypedLine(): Promise<string> {
  const typed: number[] = [];
  for (;;) {
    const [key] = await readInput(1);
    if (key === undefined || key === controlC) throw new Error("interrupted");
    if (endsInput.includes(key)) return wordOf(Buffer.from(typed));

    if (backspace.includes(key)) typed.pop();
    else typed.push(key);
  }
}

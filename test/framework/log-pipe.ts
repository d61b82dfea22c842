import { execFileSync } from "node:child_process";
import { closeSync, constants, openSync, readSync, writeSync } from "node:fs";

/** A FIFO for a server's stderr, whose reader takes only what the test asks for. POSIX only. */
export class LogPipe {
  readonly path: string;
  /** All that has been read. */
  text = "";
  readonly #fd: number;

  constructor(path: string) {
    this.path = path;
    execFileSync("mkfifo", [path]);
    this.#fd = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
  }

  /** Returns the options of `ServerProcess` that run `command` with this pipe as its stderr. */
  wrap({ binary, leadingArgs = [] }: { readonly binary: string; readonly leadingArgs?: readonly string[] }) {
    return { binary: "sh", leadingArgs: ["-c", 'exec "$@" 2>"$0"', this.path, binary, ...leadingArgs] };
  }

  /** Fills the pipe with empty lines, so that the server's next write blocks. */
  fill(): void {
    for (const bytes of [4096, 1]) {
      while (unlessBlocked(() => writeSync(this.#fd, "\n".repeat(bytes))) > 0);
    }
  }

  /** Reads at most `bytesMax` bytes without waiting, and returns `text`. */
  read(bytesMax = 1024 * 1024): string {
    const buffer = Buffer.alloc(bytesMax);
    const length = unlessBlocked(() => readSync(this.#fd, buffer));
    this.text += buffer.toString("latin1", 0, length);
    return this.text;
  }

  close(): void {
    closeSync(this.#fd);
  }
}

function unlessBlocked(transfer: () => number): number {
  try {
    return transfer();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EAGAIN") throw error;
    return 0;
  }
}

/** Lets a command wait while a bucket throttles it, or has stopped responding. */
import { setMaxListeners } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import type { EncryptedTarget } from "../../../backup/encrypted-target.ts";
import { openTarget } from "../../../backup/open-target.ts";
import type { OutageWait, S3Options } from "../../../backup/target.ts";
import { uploadBackoffMs } from "../../../backup/writer/failures.ts";
import { printable } from "../../../lib/printable.ts";
import type { CommandCall, CommandOutput } from "../../flags/command.ts";

/** The pauses of one request add up to about five minutes. */
const pausesMax = 10;

/** Opens the backup at `location` for `use`, whose requests wait during an outage. */
export async function withTarget<T>(
  { flags, output }: CommandCall,
  { location, keyFile }: { readonly location: string; readonly keyFile: string },
  use: (target: EncryptedTarget) => Promise<T>,
): Promise<T> {
  const waiter = new OutageWaiter(output);
  try {
    return await use(await openTarget(location, keyFile, flags.bool("allow-plaintext"), waiter));
  } finally {
    waiter.end();
  }
}

class OutageWaiter implements S3Options {
  readonly requiresResponse = true;
  readonly #output: CommandOutput;
  readonly #ended = new AbortController();
  /** Many requests wait at once, and one line stands for all of them. */
  #quietUntilMs = 0;

  constructor(output: CommandOutput) {
    this.#output = output;
    setMaxListeners(0, this.#ended.signal);
  }

  readonly wait: OutageWait = async (reason, _bytes, failures) => {
    const { signal } = this.#ended;
    signal.throwIfAborted();
    if (failures > pausesMax) throw new Error(`${reason}; the target stays unavailable, so try again later`);

    const pauseMs = uploadBackoffMs(failures);
    if (performance.now() >= this.#quietUntilMs) {
      this.#quietUntilMs = performance.now() + pauseMs;
      this.#output.err(
        `The target is unavailable (${printable(reason)}); trying again in ${pauseMs / 1000} s.\n`,
      );
    }
    await sleep(pauseMs, undefined, { signal });
  };

  /** Ends the waits of requests that were sent ahead, which would keep the process alive. */
  end(): void {
    this.#ended.abort();
  }
}

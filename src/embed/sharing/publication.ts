/** A holder's address, and the record through which guests find it. */
import type { Duplex } from "node:stream";
import { messageOf } from "../../lib/caught.ts";
import type { Timer } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import { exists } from "../../runtime/files/exists.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { isPipe, type Listening, listenPrivately } from "./address.ts";
import { obstacles } from "./obstacles.ts";
import { type ProcessesDir, warnUnshared } from "./processes-dir.ts";

/** Cleaners of the temporary directory remove old sockets, and a full disk may get space again. */
const checkIntervalMs = 2_000;

export interface PublicationOptions {
  readonly dir: ProcessesDir;
  /** The tag of the holder's owner. */
  readonly owner: string | undefined;
  readonly logger: Logger;
  /** Undefined for a holder that accepts no guests. */
  readonly onSocket: ((socket: Duplex) => void) | undefined;
  /** While this is true, the record is touched at each check, and other processes keep waiting. */
  readonly isStarting: () => boolean;
}

/** The caller must hold the lock of the directory until `withdraw`. */
export class Publication {
  readonly #options: PublicationOptions;
  #listening: Listening | undefined;
  #timer: Timer | undefined;
  #hasFailed = false;
  #isWithdrawn = false;

  constructor(options: PublicationOptions) {
    this.#options = options;
  }

  /** Listens at a new address, and records it. Never rejects: a holder that cannot do so serves alone. */
  async publish(): Promise<void> {
    const { onSocket, logger } = this.#options;
    this.#stopListening();

    try {
      if (onSocket === undefined) this.#record(obstacles.exclusive);
      else await this.#listen(onSocket);
      this.#hasFailed = false;
    } catch (error) {
      if (!this.#hasFailed) warnUnshared(logger, error);
      this.#hasFailed = true;
    }

    if (this.#isWithdrawn) this.#stopListening();
    else if (onSocket !== undefined) this.#checkLater();
  }

  withdraw(): void {
    const { dir, logger } = this.#options;
    this.#isWithdrawn = true;
    this.#timer?.cancel();
    this.#stopListening();

    try {
      dir.removeRecord();
    } catch (error) {
      logger.at("datadir").warn("failed to remove the record of the holder", { error: messageOf(error) });
    }
  }

  async #listen(onSocket: (socket: Duplex) => void): Promise<void> {
    try {
      this.#listening = await listenPrivately(onSocket);
    } catch (error) {
      this.#record(obstacles.failure(messageOf(error)));
      throw error;
    }
    this.#record(undefined);
  }

  #record(obstacle: string | undefined): void {
    const { dir, owner } = this.#options;
    if (this.#isWithdrawn || dir.isReplaced) return;
    dir.writeRecord({ owner, address: this.#listening?.address, obstacle });
  }

  #stopListening(): void {
    this.#listening?.close();
    this.#listening = undefined;
  }

  #checkLater(): void {
    this.#timer = systemClock.after(checkIntervalMs, () => void this.#check());
  }

  async #check(): Promise<void> {
    const isIntact = !this.#hasFailed && (await this.#hasFiles().catch(() => true));
    if (this.#isWithdrawn) return;

    if (this.#options.isStarting()) this.#options.dir.touchRecord();
    if (isIntact || this.#options.dir.isReplaced) this.#checkLater();
    else await this.publish();
  }

  async #hasFiles(): Promise<boolean> {
    const hasSocket = isPipe || (await exists(this.#listening!.address));
    return hasSocket && exists(this.#options.dir.recordPath);
  }
}

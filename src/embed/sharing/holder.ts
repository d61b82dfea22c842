/** The role of the thread that runs a store's member, and serves the other threads and processes. */
import type { Duplex } from "node:stream";
import type { OpenCall, StreamListener } from "../../client/call-channel.ts";
import type { Logger } from "../../lib/logger.ts";
import { waitAtMost } from "../../lib/wait-at-most.ts";
import type { RunningMember } from "../../member/member.ts";
import { shutdownGraceMs } from "../../member/shutdown.ts";
import type { DirLock } from "../../runtime/files/dir-lock.ts";
import { holdProcess } from "../../runtime/process/lifetime.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import type { FoundNow } from "../../transport/local/get-now.ts";
import type { EmbeddedMember } from "../embedded-member.ts";
import type { CallHead, Role, RoleListener } from "../role.ts";
import type { StoreSettings } from "../store-settings.ts";
import { removeAddress } from "./address.ts";
import { GuestConnections } from "./guest-connections.ts";
import { OwnerMonitor } from "./owner-monitor.ts";
import { outcomePath, serveOutcome } from "./pending-writes.ts";
import type { ProcessesDir } from "./processes-dir.ts";
import { Publication } from "./publication.ts";
import { Reservations, reservePath } from "./reservations.ts";

/** How long the revocation of leases may delay a start. */
const revokeWaitMsMax = 2_000;
/** A holder that closes waits this long for its guests to end. Scripts would otherwise take over in turn. */
const lingerMs = 1_000;
/** It then waits this long for the calls that it has started. One such as the Lock RPC may never end. */
const respondMsMax = 5_000;

export interface HolderOptions {
  readonly settings: StoreSettings;
  readonly dir: ProcessesDir;
  /** The lock of `dir`. Unlike the lock of the data, it stays held while the member repairs or restores. */
  readonly lock: DirLock;
  /** The tag of this thread's owner. */
  readonly owner: string | undefined;
  readonly logger: Logger;
  readonly listener: RoleListener;
  /** @see SuperviseOptions.onWait */
  readonly start: (listener: RoleListener, onWait: () => void) => Promise<EmbeddedMember>;
}

export class Holder implements Role {
  readonly holderPid = process.pid;
  readonly #options: HolderOptions;
  readonly #guests: GuestConnections;
  readonly #reservations = new Reservations(systemClock);
  readonly #reserve = this.#reservations.forThread();
  readonly #publication: Publication;
  /** @see OwnerMonitorOptions.predecessor */
  readonly #predecessor: string | undefined;
  /** Set once the member has started. */
  #embedded: EmbeddedMember | undefined;
  #monitor: OwnerMonitor | undefined;
  /** Whether the first start has had to wait for an operator, the backup or peers, and so may never end. */
  #hasWaited = false;
  /** Whether the last calls have been started. */
  #isClosing = false;
  #isReleased = false;

  private constructor(options: HolderOptions, predecessor: string | undefined) {
    const { settings, dir, owner, logger } = options;
    this.#options = options;
    this.#predecessor = predecessor;

    const store = { identity: dir.identity, fingerprint: settings.fingerprint };
    this.#guests = new GuestConnections(store, this.#reservations, logger, () => void this.#monitor?.check());
    const onSocket = settings.isExclusive ? undefined : (socket: Duplex) => this.#guests.accept(socket);
    const isStarting = () => (this.#embedded ? !this.#embedded.isServing : !this.#hasWaited);
    this.#publication = new Publication({ dir, owner, logger, onSocket, isStarting });
  }

  /**
   * Takes ownership of the lock, even if it rejects. The holder listens before its member starts, so that
   * other processes can distinguish a long start from a holder that they cannot reach.
   */
  static async start(options: HolderOptions): Promise<Holder> {
    const { dir } = options;
    const left = dir.readRecord();

    const releaseProcess = holdProcess();
    const holder = new Holder(options, left?.owner);
    try {
      // A record without its socket would look like that of a holder in another container.
      await holder.#publication.publish();
      if (left?.identity === dir.identity && left.address) removeAddress(left.address);

      const listener: RoleListener = {
        onChange: () => void holder.#onMemberChange(),
        onFatal: (error) => holder.#onFatal(error),
      };
      holder.#embedded = await options.start(listener, () => {
        holder.#hasWaited = true;
      });
      await holder.#onMemberChange();
      return holder;
    } catch (error) {
      holder.#release();
      throw error;
    } finally {
      releaseProcess();
    }
  }

  get isServing(): boolean {
    return !this.#isClosing && this.#embedded!.isServing;
  }

  get restartSeenMs(): number {
    return this.#embedded!.restartSeenMs;
  }

  get member(): RunningMember {
    return this.#embedded!.member;
  }

  get hasGuests(): boolean {
    return this.#guests.size > 0;
  }

  get needsReservations(): boolean {
    return this.hasGuests;
  }

  failure(): Error | undefined {
    return this.#embedded!.failure();
  }

  openNow(head: CallHead, listener: StreamListener): OpenCall | undefined {
    if (!this.isServing) return undefined;
    if (head.path === outcomePath) return serveOutcome(this.member.server.guestWrites!, listener);
    if (head.path === reservePath) return this.#reserve(head, listener);

    return this.#embedded!.openNow(head, listener);
  }

  getNow(key: Uint8Array): FoundNow | undefined {
    return this.isServing ? this.#embedded!.getNow(key) : undefined;
  }

  async fetch(request: Request): Promise<Response | undefined> {
    return this.#isClosing ? undefined : this.#embedded!.fetch(request);
  }

  async stop(): Promise<void> {
    const embedded = this.#embedded!;
    // A first snapshot can take longer than the calls of dismissed guests would wait.
    await embedded.prepareToStop();

    const guests = this.#guests;
    const servesGuests = this.hasGuests && embedded.isServing;
    if (servesGuests) await waitAtMost(systemClock, lingerMs, guests.untilEmpty());

    this.#isClosing = true;
    guests.dismiss();
    if (servesGuests) await waitAtMost(systemClock, respondMsMax, embedded.untilResponded());

    try {
      await embedded.stop();
    } finally {
      this.#release();
      await this.#flushResponses();
    }
  }

  /** Guests reconnect after each restart of the member, and wait for their greeting meanwhile. */
  async #onMemberChange(): Promise<void> {
    const embedded = this.#embedded;
    if (embedded === undefined) return;

    const guests = this.#guests;
    this.#options.listener.onChange();
    this.#monitor?.stop();
    this.#monitor = undefined;
    guests.dismiss();
    if (!embedded.isServing) return;

    guests.disconnect();
    const { member } = embedded;
    if (!this.#options.settings.peers) await this.#startMonitor(member);

    const isCurrent = this.isServing && member === embedded.member;
    if (isCurrent) guests.admit(embedded);
  }

  #startMonitor({ server }: RunningMember): Promise<void> {
    const { dir, owner, logger } = this.#options;
    const isConnected = (tag: string) => tag === owner || this.#guests.hasOwner(tag);
    const predecessor = this.#predecessor;

    this.#monitor = new OwnerMonitor({ dir, leases: server.leases, isConnected, predecessor, logger });
    return waitAtMost(systemClock, revokeWaitMsMax, this.#monitor.check());
  }

  #onFatal(error: Error): void {
    this.#release();
    void this.#flushResponses();
    this.#options.listener.onFatal(error);
  }

  /** The connections end last, so that their guests find the lock free. */
  #release(): void {
    if (this.#isReleased) return;
    this.#isReleased = true;

    this.#monitor?.stop();
    this.#publication.withdraw();
    this.#options.lock.release();

    this.#guests.dismiss();
    this.#guests.closeWaiting();
    this.#guests.disconnect();
  }

  async #flushResponses(): Promise<void> {
    await waitAtMost(systemClock, shutdownGraceMs, this.#guests.untilEmpty());
    this.#guests.destroy();
  }
}

/**
 * Connects to a witness only while it is used. An idle connection costs more in TCP keepalives than the
 * hourly handshake, and a NAT router may have dropped it by the time of a failover.
 */
import { aborted } from "../../lib/aborted.ts";
import { messageOf } from "../../lib/caught.ts";
import { ThrottledError, type WitnessStore } from "../../replication/raft/witness/store.ts";

export interface WitnessConnection extends Omit<WitnessStore, "displayName"> {
  close(): void;
}

export type Connect = (signal: AbortSignal) => Promise<WitnessConnection>;

/** Long enough for the read and the write of one election to share a connection. */
const idleMs = 3_000;

/** Calls may overlap only while there is a connection, that is, directly after a call that has succeeded. */
export class OnDemandStore implements WitnessStore {
  readonly displayName: string;
  readonly mayRace: boolean;
  readonly #connect: Connect;
  #connection: WitnessConnection | undefined;
  #calls = 0;
  #idleTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(displayName: string, connect: Connect, mayRace: boolean) {
    this.mayRace = mayRace;
    this.displayName = displayName;
    this.#connect = connect;
  }

  read: WitnessStore["read"] = (signal) => this.#use(signal, (store) => store.read(signal));
  swap: WitnessStore["swap"] = (version, value, signal) =>
    this.#use(signal, (store) => store.swap(version, value, signal));
  delete: WitnessStore["delete"] = (signal) => this.#use(signal, (store) => store.delete(signal));

  async #use<T>(signal: AbortSignal, call: (connection: WitnessConnection) => Promise<T>): Promise<T> {
    clearTimeout(this.#idleTimer);
    this.#calls++;
    try {
      this.#connection ??= await this.#connect(signal);
      // The AWS SDK ignores the signal while it fetches credentials.
      return await Promise.race([
        call(this.#connection),
        aborted(signal).then(() => Promise.reject(signal.reason)),
      ]);
    } catch (error) {
      // The connection works, and closing it would lose the response to a concurrent write.
      if (error instanceof ThrottledError) throw error;

      this.close();
      throw new Error(signal.aborted ? "no response in time" : messageOf(error));
    } finally {
      this.#calls--;
      const isIdle = this.#calls === 0 && this.#connection !== undefined;
      if (isIdle) this.#idleTimer = setTimeout(() => this.close(), idleMs);
    }
  }

  /** The next call connects again. */
  close(): void {
    clearTimeout(this.#idleTimer);
    this.#connection?.close();
    this.#connection = undefined;
  }
}

/**
 * The witness of a local cluster. It is not persisted: two members that start together replace a missing
 * record.
 */
import type { WitnessStore } from "../../replication/raft/witness/store.ts";

export class MemoryWitness {
  #value: string | undefined;

  /** Returns one member's view, whose calls fail unless `isConnected`. */
  storeFor(isConnected: () => boolean): WitnessStore {
    const call = async <T>(run: () => T): Promise<T> => {
      if (!isConnected()) throw new Error("this member is partitioned or paused");
      return run();
    };
    return {
      displayName: "memory",
      read: () =>
        call(() =>
          this.#value === undefined
            ? undefined
            : { value: this.#value, version: this.#value, storeId: "memory" },
        ),
      swap: (version, value) =>
        call(() => {
          if (version !== this.#value) return false;
          this.#value = value;
          return true;
        }),
      delete: () =>
        call(() => {
          this.#value = undefined;
        }),
    };
  }
}

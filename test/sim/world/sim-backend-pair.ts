/** An in-memory equivalent of `datadir/file-backend-pair.ts` for a simulated member's stores. */

import type { Prng } from "../../../src/lib/testing/prng.ts";
import type { BackendPair } from "../../../src/state/snapshot/backend-pair.ts";
import { type Backend, type CheckResult, storedAlarm } from "../../../src/storage/backend/backend.ts";
import { inconsistencyError } from "../../../src/storage/backend/errors.ts";
import {
  checkImage,
  type Delay,
  type DurableStore,
  emptyImage,
  imageAfterKill,
  imageAfterLoss,
  isCorrupt,
  openDurableStore,
  type StoreImage,
} from "./durable-store.ts";

/** The stores on a member's disk. */
export interface PairImages {
  stores: StoreImage[];
  /** A store that is still being filled; a crash discards it. */
  unfinished: StoreImage | undefined;
}

export function emptyImages(): PairImages {
  return { stores: [], unfinished: undefined };
}

export function imagesAfterLoss(images: PairImages, random: Prng): PairImages {
  return { stores: images.stores.map((image) => imageAfterLoss(image, random)), unfinished: undefined };
}

export function imagesAfterKill(images: PairImages): PairImages {
  return { stores: images.stores.map(imageAfterKill), unfinished: undefined };
}

interface OpenImage {
  readonly image: StoreImage;
  readonly store: DurableStore;
}

/**
 * Opens the stores in `images`, creating an empty one if there is none. Calls `onStore` for each store opened
 * now or later.
 * @throws BackendCorruptError if the check finds a stale page.
 */
export async function openSimBackendPair(
  images: PairImages,
  delay: Delay,
  onStore: (store: DurableStore) => void,
): Promise<SimBackendPair> {
  images.unfinished = undefined;
  if (images.stores.length === 0) images.stores.push(emptyImage());
  const opened: OpenImage[] = [];
  for (const image of images.stores)
    opened.push({ image, store: await openDurableStore(image, delay, checkBeforeOpen(image)) });
  opened.sort((a, b) => a.store.position.appliedIndex - b.store.position.appliedIndex);
  for (const { store } of opened) onStore(store);
  return new SimBackendPair({ images, delay, onStore, current: opened[0]!, next: opened[1] });
}

/** As in sqlite/check/check-at-open.ts. */
function checkBeforeOpen(image: StoreImage): CheckResult | undefined {
  const isDue = image.hasRebooted || storedAlarm(image.journal) !== undefined;
  if (!isDue) return undefined;

  const result = checkImage(image);
  if (result.kind === "inconsistent") throw inconsistencyError("store", result.problem);

  image.hasRebooted = false;
  return result;
}

interface SimBackendPairOptions {
  readonly images: PairImages;
  readonly delay: Delay;
  readonly onStore: (store: DurableStore) => void;
  readonly current: OpenImage;
  readonly next: OpenImage | undefined;
}

export class SimBackendPair implements BackendPair {
  readonly displayName = "the store";
  readonly #images: PairImages;
  readonly #delay: Delay;
  readonly #onStore: (store: DurableStore) => void;
  #current: OpenImage;
  #next: OpenImage | undefined;
  #old: StoreImage | undefined;

  constructor({ images, delay, onStore, current, next }: SimBackendPairOptions) {
    this.#images = images;
    this.#delay = delay;
    this.#onStore = onStore;
    this.#current = current;
    this.#next = next;
  }

  get current(): Backend {
    return this.#current.store;
  }

  get next(): Backend | undefined {
    return this.#images.unfinished === undefined ? this.#next?.store : undefined;
  }

  async checkCurrent(): Promise<boolean> {
    return !isCorrupt(this.#current.image);
  }

  async createNext(): Promise<Backend> {
    await this.dropNext();
    const image = emptyImage();
    this.#images.unfinished = image;
    const store = await openDurableStore(image, this.#delay);
    this.#onStore(store);
    this.#next = { image, store };
    return store;
  }

  async completeNext(): Promise<void> {
    await this.#delay("sync");
    this.#images.unfinished = undefined;
    this.#images.stores.push(this.#next!.image);
  }

  async dropNext(): Promise<void> {
    const next = this.#next;
    if (next === undefined) return;
    this.#next = undefined;
    this.#images.unfinished = undefined;
    await this.#delay("sync");
    this.#remove(next.image);
  }

  async close(): Promise<void> {
    this.#next = undefined;
  }

  useNext(): Backend {
    const old = this.#current;
    if (this.#next === undefined) throw new Error("there is no next store");
    this.#current = this.#next;
    this.#next = undefined;
    this.#old = old.image;
    return old.store;
  }

  async removeOld(): Promise<void> {
    await this.#delay("sync");
    if (this.#old !== undefined) this.#remove(this.#old);
  }

  #remove(image: StoreImage): void {
    this.#images.stores = this.#images.stores.filter((other) => other !== image);
  }
}

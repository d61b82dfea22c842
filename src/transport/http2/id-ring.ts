/** A ring buffer of recent stream IDs, used to distinguish late frames from invalid ones. */
export class IdRing {
  readonly #ids: Int32Array;
  #at = 0;

  constructor(length: number) {
    this.#ids = new Int32Array(length);
  }

  add(id: number): void {
    this.#ids[this.#at] = id;
    this.#at = this.#at + 1 === this.#ids.length ? 0 : this.#at + 1;
  }

  has(id: number): boolean {
    return this.#ids.includes(id);
  }
}

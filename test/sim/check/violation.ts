/** A violated guarantee. */
export class Violation extends Error {
  /** The name of the guarantee. */
  readonly promise: string;

  constructor(promise: string, what: string) {
    super(`${promise}: ${what}`);
    this.name = "Violation";
    this.promise = promise;
  }
}

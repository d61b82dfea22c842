/** A violated guarantee. */
export class Violation extends Error {
  /** The name of the guarantee. */
  readonly guarantee: string;

  constructor(guarantee: string, what: string) {
    super(`${guarantee}: ${what}`);
    this.name = "Violation";
    this.guarantee = guarantee;
  }
}

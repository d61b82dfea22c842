/** A file is readable, but too large or not text. */
export class UnusableFileError extends Error {
  /** The message without the file's name. */
  readonly reason: string;

  constructor(name: string, reason: string) {
    super(`${name}: ${reason}`);
    this.reason = reason;
  }
}

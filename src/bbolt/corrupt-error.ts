/** The file is not a bbolt database, or is corrupt. The message names the file and, if known, the page. */
export class BboltCorruptError extends Error {
  readonly file: string;
  readonly page: number | undefined;

  constructor(file: string, page: number | undefined, reason: string) {
    super(page === undefined ? `bbolt: ${file}: ${reason}` : `bbolt: ${file}: page ${page}: ${reason}`);
    this.name = "BboltCorruptError";
    this.file = file;
    this.page = page;
  }
}

/** A header block cannot be decoded. The connection is closed with COMPRESSION_ERROR (RFC 9113, 4.3). */
export class HpackError extends Error {
  constructor(message: string) {
    super(message);
    this.name = "HpackError";
  }
}

/** Data that a build from before the first release has written. It may be intact, so nothing may repair, replace or delete it. */
export class EarlierFormatError extends Error {
  override readonly name = "EarlierFormatError";

  /** @param destination Where the snapshot goes, such as "into an empty data directory". */
  constructor(what: string, destination: string) {
    super(
      `${what} has the format of an earlier etclite build, which this version does not read. Save a snapshot with that build ` +
        `(\`etclite ctl snapshot save\`), and restore it with this version (\`etclite utl snapshot restore\`) ${destination}`,
    );
  }
}

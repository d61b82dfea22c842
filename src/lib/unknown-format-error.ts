/**
 * Another version of etclite has written the data. It may be intact, so unlike corrupt data, it must not be
 * skipped, repaired, replaced or expired.
 */
export class UnknownFormatError extends Error {
  override readonly name = "UnknownFormatError";

  /**
   * @param subject Names the data, for example by its path.
   * @param alternative A second way out, which continues "use …, or".
   */
  constructor(subject: string, found: number, supported: number, alternative?: string) {
    const problem = `${subject} has format ${found}, but this version supports only format ${supported}`;
    const remedy = "use the version of etclite that wrote it";
    super(alternative === undefined ? `${problem}: ${remedy}` : `${problem}: ${remedy}, or ${alternative}`);
  }
}

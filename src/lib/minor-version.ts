/** The major and minor version, which is all that members compare. */

export interface MinorVersion {
  readonly major: number;
  readonly minor: number;
}

/** Parses a full version such as "3.7.4" or "3.8.0-alpha". Returns undefined if it is invalid. */
export function parseVersion(text: string): MinorVersion | undefined {
  const match = /^(\d{1,9})\.(\d{1,9})\.\d{1,9}(?:-[0-9A-Za-z.-]+)?(?:\+[0-9A-Za-z.-]+)?$/.exec(text);
  return match ? { major: Number(match[1]), minor: Number(match[2]) } : undefined;
}

export const isBefore = (a: MinorVersion, b: MinorVersion): boolean =>
  a.major < b.major || (a.major === b.major && a.minor < b.minor);

export const isSame = (a: MinorVersion, b: MinorVersion): boolean =>
  a.major === b.major && a.minor === b.minor;

/** Formats a version as in "3.7". */
export const formatMinor = ({ major, minor }: MinorVersion): string => `${major}.${minor}`;

/** Returns the size of a majority of `count` voters. */
export function quorumOf(count: number): number {
  return Math.floor(count / 2) + 1;
}

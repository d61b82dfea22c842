/**
 * Returns the smallest index in [0, length) for which `isReached` is true, or `length` if there is none.
 * `isReached` must stay true for all later indexes. `length` may be any safe integer.
 * @see Go's `sort.Search`
 */
export function binarySearch(length: number, isReached: (index: number) => boolean): number {
  let low = 0;
  let high = length;
  while (low < high) {
    const middle = low + Math.floor((high - low) / 2);
    if (isReached(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** Returns the first index of the sorted `keys` whose key is >= `key`. */
export const lowerBound = (keys: readonly string[], key: string): number =>
  binarySearch(keys.length, (at) => keys[at]! >= key);

/** Returns the first index of the sorted `keys` whose key is > `key`. */
export const upperBound = (keys: readonly string[], key: string): number =>
  binarySearch(keys.length, (at) => keys[at]! > key);

/**
 * Checks that run but may fail because their feature is planned for later. Remove an entry once its feature
 * is implemented.
 */
export const knownFailures: ReadonlyMap<string, string> = new Map([
  ["http gateway: lease keep-alive, one message of a stream", "JSON streaming is planned for later"],
]);

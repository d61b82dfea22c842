/**
 * The data directory, the peers' responses and the flags are inconsistent. The message describes the problem
 * and the remedy.
 */
export class BootstrapError extends Error {}

/** Conversions of a caught value, which need not be an Error. */

export const toError = (caught: unknown): Error =>
  caught instanceof Error ? caught : new Error(String(caught));

export const messageOf = (caught: unknown): string => toError(caught).message;

/** The stack trace, for errors that indicate a bug. */
export const stackOf = (caught: unknown): string =>
  (caught instanceof Error && caught.stack) || messageOf(caught);

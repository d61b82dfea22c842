/** Conversions of a caught value, which need not be an Error. */

export const toError = (caught: unknown): Error =>
  caught instanceof Error ? caught : new Error(String(caught));

export const messageOf = (caught: unknown): string => toError(caught).message;

/** The stack trace, for errors that indicate a bug. */
export const stackOf = (caught: unknown): string =>
  (caught instanceof Error && caught.stack) || messageOf(caught);

/**
 * What a command prints for an error that has ended it: the stack trace if the runtime has thrown the error
 * or its cause for a bug, and otherwise the message.
 */
export function describeFailure(caught: unknown): string {
  const bug = [caught, toError(caught).cause].find((error) =>
    [TypeError, RangeError, ReferenceError].some((type) => error instanceof type),
  );
  return bug === undefined ? messageOf(caught) : stackOf(bug);
}

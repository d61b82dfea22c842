/**
 * Defines `Symbol.asyncDispose` in browsers that lack it, with the value that compiled `await using` falls
 * back to. It must be loaded before the classes that implement it.
 */
(Symbol as { asyncDispose: symbol }).asyncDispose ??= Symbol.for("Symbol.asyncDispose");

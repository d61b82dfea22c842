/** Assertions for the cases that also run in a browser, which has no `node:assert`. */

const show = (value: unknown): string =>
  JSON.stringify(value, (_, item: unknown) => {
    if (typeof item === "bigint") return `${item}n`;
    if (item === undefined) return "(undefined)";
    return item instanceof Uint8Array ? [...item] : item;
  });

export function equal<T>(actual: T, expected: NoInfer<T>): void {
  if (show(actual) !== show(expected)) throw new Error(`expected ${show(expected)}, got ${show(actual)}`);
}

export function ok(condition: unknown, message: string): asserts condition {
  if (!condition) throw new Error(`expected that ${message}`);
}

/** Returns the error with which `promise` rejects, after checking its class and message. */
export async function rejection<E extends Error>(
  promise: Promise<unknown>,
  type: abstract new (...args: never[]) => E,
  message = /./,
): Promise<E> {
  const outcome = await promise.then(
    () => "no error",
    (error: unknown) => error,
  );
  ok(
    outcome instanceof type && message.test(outcome.message),
    `${outcome} is a ${type.name} matching ${message}`,
  );
  return outcome;
}

/** Reads `count` items, or all of them, and leaves the loop. */
export async function take<T>(items: AsyncIterable<T>, count = Number.POSITIVE_INFINITY): Promise<T[]> {
  const taken: T[] = [];
  for await (const item of items) if (taken.push(item) === count) break;
  return taken;
}

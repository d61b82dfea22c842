/** Detects timers that a runtime would fire at once, because their delay does not fit into 31 bits. */

/** Runs `work`, and returns the stack of each such call of `setTimeout` or `setInterval` in this thread. */
export async function overflowsIn(work: () => Promise<void>): Promise<string[]> {
  const { setTimeout, setInterval } = globalThis;
  const stacks = new Set<string>();
  const observed = <T extends (...args: never[]) => unknown>(start: T): T =>
    new Proxy(start, {
      apply(target, _self, args: unknown[]) {
        if (Number(args[1]) >= 2 ** 31) stacks.add(String(new Error("timer overflow").stack));
        return Reflect.apply(target, undefined, args);
      },
    });

  Object.assign(globalThis, { setTimeout: observed(setTimeout), setInterval: observed(setInterval) });
  try {
    await work();
  } finally {
    Object.assign(globalThis, { setTimeout, setInterval });
  }
  return [...stacks];
}

/** Generous enough for a heavily loaded host. */
const timeoutMs = 60_000;

/** Polls until `condition` holds. Rejects on timeout. */
export async function waitFor(what: string, condition: () => boolean): Promise<void> {
  const endMs = performance.now() + timeoutMs;
  while (!condition()) {
    if (performance.now() > endMs) throw new Error(`timed out waiting for ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
}

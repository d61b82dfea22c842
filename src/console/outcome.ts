/** Finds out what became of a write whose response was lost. */
import { OutcomeUnknownError } from "../client/client-error.ts";
import { pause } from "../client/waiting.ts";
import { hasReason } from "../codec/errors/etcd-error.ts";
import { errorText } from "./error-text.ts";

/** The delays before the attempts to read the outcome. A broken connection needs time to recover. */
const lookDelaysMs = [200, 1_000, 2_000] as const;

/** A write that exceeds the quota has an unknown outcome too, but its error is what the user must see. */
export const isResponseLost = (error: unknown): boolean =>
  error instanceof OutcomeUnknownError && !hasReason(error, "noSpace");

/**
 * Runs `write`. If its response is lost, `isApplied` decides whether it has succeeded.
 * @throws Error of `write`, or one that reports what is known about the outcome.
 */
export async function writeAndVerify(
  write: () => Promise<unknown>,
  isApplied: () => Promise<boolean>,
): Promise<void> {
  try {
    await write();
  } catch (error) {
    if (!isResponseLost(error)) throw error;

    const outcome = await readOutcome(isApplied);
    if (outcome === true) return;

    const known = outcome === false ? "The change has not been made" : "The change may have been made";
    throw new Error(`${errorText(error)}. ${known}`, { cause: error });
  }
}

/** Returns undefined if no attempt had an answer. */
async function readOutcome(isApplied: () => Promise<boolean>): Promise<boolean | undefined> {
  for (const delayMs of lookDelaysMs) {
    await pause(delayMs);
    const outcome = await isApplied().catch(() => undefined);
    if (outcome !== undefined) return outcome;
  }
  return undefined;
}

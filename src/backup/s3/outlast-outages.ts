/**
 * Repeats single requests while S3 is unreachable, so that a long transfer keeps its progress on a link that
 * drops.
 */
import type { S3Client } from "@aws-sdk/client-s3";
import type { OutageWait } from "../target.ts";
import { reasonOf, type Secrets, statusOf } from "./s3-error.ts";

/** No response, or one from a gateway. Status 500 may concern a single object, and never end. */
export const isOutage = (error: unknown): boolean => [undefined, 502, 503, 504].includes(statusOf(error));

/** Repeats `request`, whose body has `bytes`, until the server responds or `wait` rejects. */
export async function repeatDuringOutage<T>(
  request: () => Promise<T>,
  bytes: number,
  wait: OutageWait,
): Promise<T> {
  for (let failures = 1; ; failures++) {
    try {
      return await request();
    } catch (error) {
      if (!isOutage(error) || (error as Error).name === "AbortError") throw error;
      await wait(reasonOf(error), bytes, failures);
    }
  }
}

/** Keeps the credentials out of the reasons that `wait` receives. */
export const redacting =
  (secrets: Secrets, wait: OutageWait): OutageWait =>
  (reason, bytes, failures) =>
    wait(secrets.redact(reason), bytes, failures);

/** Applies `repeatDuringOutage` to every request of `client`. */
export function outlastOutages(client: S3Client, secrets: Secrets, wait: OutageWait): void {
  client.middlewareStack.add(
    (next) => async (args) => {
      const bytes = (args.input as { Body?: Uint8Array }).Body?.length ?? 0;
      return repeatDuringOutage(() => next(args), bytes, redacting(secrets, wait));
    },
    { step: "initialize", priority: "high", name: "outlastOutages" },
  );
}

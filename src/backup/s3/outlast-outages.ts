/**
 * Repeats single requests while S3 is unreachable, so that a long transfer keeps its progress on a link that
 * drops.
 */
import type { S3Client } from "@aws-sdk/client-s3";
import type { OutageWait } from "../target.ts";
import { isOutage, reasonOf, type Secrets, statusOf } from "./s3-error.ts";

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

/**
 * Applies `repeatDuringOutage` to every request of `client`.
 * @param requiresResponse Waits only for a server that has responded, so that a wrong endpoint fails at once.
 */
export function outlastOutages(client: S3Client, wait: OutageWait, requiresResponse: boolean): void {
  let mayWait = !requiresResponse;
  const waitIfAllowed: OutageWait = (reason, bytes, failures) =>
    mayWait ? wait(reason, bytes, failures) : Promise.reject(new Error(reason));

  client.middlewareStack.add(
    (next) => async (args) => {
      const bytes = (args.input as { Body?: Uint8Array }).Body?.length ?? 0;
      const send = async () => {
        try {
          const response = await next(args);
          mayWait = true;
          return response;
        } catch (error) {
          mayWait ||= statusOf(error) !== undefined;
          throw error;
        }
      };
      return repeatDuringOutage(send, bytes, waitIfAllowed);
    },
    { step: "initialize", priority: "high", name: "outlastOutages" },
  );
}

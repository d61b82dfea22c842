/** The error type of client calls. */
import { EtcdError, GrpcCode } from "../errors/etcd-error.ts";
import { errors, goStatusText } from "../errors/table.ts";

/**
 * `message` is what Go's clientv3 prints: the bare text for an etcd error, otherwise gRPC's `rpc error: ...`
 * form.
 */
export class ClientError extends Error {
  readonly code: GrpcCode;
  /** The gRPC status message. */
  readonly text: string;
  /** Whether it is one of the errors that etcd defines. */
  readonly isKnown: boolean;

  constructor(error: EtcdError, message?: string) {
    const isKnown = knownTexts().has(error.message);
    const { cause } = error;
    super(message ?? (isKnown ? error.message : goStatusText(error)), cause === undefined ? {} : { cause });
    this.name = "ClientError";
    this.code = error.code;
    this.text = error.message;
    this.isKnown = isKnown;
  }
}

let known: ReadonlySet<string> | undefined;

function knownTexts(): ReadonlySet<string> {
  known ??= new Set(Object.values(errors).map(({ text }) => text));
  return known;
}

export const deadlineText = "context deadline exceeded";
export const canceledText = "context canceled";

/**
 * Converts `error` to the form that callers see. `isContextDone` means that the caller's deadline has passed
 * or its signal has aborted.
 */
export function clientError(error: unknown, isContextDone: boolean): Error {
  if (!(error instanceof EtcdError)) return error instanceof Error ? error : new Error(String(error));
  if (isContextDone && error.code === GrpcCode.deadlineExceeded) return new ClientError(error, deadlineText);
  if (isContextDone && error.code === GrpcCode.canceled) return new ClientError(error, canceledText);
  return new ClientError(error);
}

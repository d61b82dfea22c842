/**
 * The error type returned to clients: a gRPC status code and a message. `reasons.ts` lists etcd's errors with
 * their exact messages, and `api/grpc` converts them to gRPC statuses.
 */
import type { ErrorReason } from "./reasons.ts";

/** gRPC status codes (grpc/doc/statuscodes.md). */
export const GrpcCode = {
  ok: 0,
  canceled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  alreadyExists: 6,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  aborted: 10,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  dataLoss: 15,
  unauthenticated: 16,
} as const;
export type GrpcCode = (typeof GrpcCode)[keyof typeof GrpcCode];

/**
 * Local data is corrupt. Not an `EtcdError`, because those are outcomes on which all members agree. Clients
 * get `DataLoss`.
 */
export class CorruptionError extends Error {
  /**
   * Set while the error may be a transient failure of the disk. Clients then get `Unavailable`, and try
   * another member.
   */
  isUnconfirmed = false;
}

/** Whether `error` is, or was caused by, a `CorruptionError`. */
export const isCorruption = (error: unknown): error is Error =>
  error instanceof CorruptionError || (error instanceof Error && isCorruption(error.cause));

/**
 * An error with a gRPC status. Clients see `message`, so it must match etcd's text where etcd defines one.
 */
export class EtcdError extends Error {
  readonly code: GrpcCode;
  /** Identifies the errors that etcd defines; undefined for all others. Compare this, never `message`. */
  readonly reason: ErrorReason | undefined;

  constructor(
    code: GrpcCode,
    message: string,
    options?: ErrorOptions & { reason?: ErrorReason | undefined },
  ) {
    super(message, options);
    this.name = "EtcdError";
    this.code = code;
    this.reason = options?.reason;
  }

  /**
   * Converts any thrown value to an `EtcdError`. A `CorruptionError` becomes `DataLoss`; other values become
   * `Unknown`, as in grpc-go.
   */
  static from(cause: unknown): EtcdError {
    if (cause instanceof EtcdError) return cause;
    if (cause instanceof CorruptionError && cause.isUnconfirmed) {
      const message = `etclite: this member failed to read its database: ${cause.message}`;
      return new EtcdError(GrpcCode.unavailable, message, { cause });
    }
    if (cause instanceof CorruptionError) {
      return new EtcdError(GrpcCode.dataLoss, `etclite: corrupt data on this member: ${cause.message}`, {
        cause,
      });
    }
    const message = cause instanceof Error ? cause.message : String(cause);
    return new EtcdError(GrpcCode.unknown, message, { cause });
  }
}

/**
 * An error of a request that was certainly not applied, where the status alone does not prove that. The
 * distinction is not sent over the network, so only callers in the same process see it.
 */
export class NotAppliedError extends EtcdError {
  constructor({ code, message, reason }: EtcdError) {
    super(code, message, { reason });
  }

  /** Identifies the class to another copy of the package, which `instanceof` cannot. */
  get isNotApplied(): true {
    return true;
  }
}

/** Whether a thrown value is an `EtcdError` or `ClientError` with one of `reasons`. */
export function hasReason(error: unknown, ...reasons: readonly ErrorReason[]): boolean {
  return error instanceof Error && "reason" in error && reasons.includes(error.reason as ErrorReason);
}

/** etcdctl's exit statuses, and the errors that terminate a command. */
import { messageOf } from "../../lib/caught.ts";

export const ExitCode = {
  success: 0,
  error: 1,
  badConnection: 2,
  invalidInput: 3,
  badFeature: 4,
  interrupted: 5,
  badArguments: 128,
} as const;
export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];

/** Terminates the command with `status` after printing `Error: message` to stderr. */
export class Exit extends Error {
  readonly status: number;

  constructor(status: number, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "Exit";
    this.status = status;
  }
}

/** Terminates the command without a message, because the error has already been printed. */
export class QuietExit extends Error {
  readonly status: number;

  constructor(status: number) {
    super(`status ${status}`);
    this.name = "QuietExit";
    this.status = status;
  }
}

export function badArguments(message: string): never {
  throw new Exit(ExitCode.badArguments, message);
}

/**
 * Awaits `work`.
 * @throws Exit with `status` if it rejects, with the message formatted by `format`.
 */
export async function orExit<T>(
  work: Promise<T>,
  status: number = ExitCode.error,
  format: (message: string) => string = (message) => message,
): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof Exit || error instanceof QuietExit) throw error;
    throw new Exit(status, format(messageOf(error)), { cause: error });
  }
}

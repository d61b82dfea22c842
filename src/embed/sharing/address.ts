/**
 * Where a holder accepts guests: a Unix socket in a new directory that only its user can enter, or a named
 * pipe on Windows. The permissions are the only access control.
 */
import { lstatSync, mkdtempSync, rmdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import type { Duplex } from "node:stream";
import { listenLocally } from "../../runtime/net/listen-locally.ts";

/** macOS allows 103 bytes. Some runtimes truncate a longer path, which then is outside the directory. */
const pathBytesMax = 100;
const dirPrefix = "etclite-";
const socketName = "guests.sock";

export const isPipe = process.platform === "win32";

export interface Listening {
  readonly address: string;
  /** Stops accepting connections, and removes the address. Open connections stay open. */
  close(): void;
}

/** The listener does not keep the process alive. @throws the system's error. */
export async function listenPrivately(onSocket: (socket: Duplex) => void): Promise<Listening> {
  if (isPipe) return listen(`\\\\.\\pipe\\${dirPrefix}${crypto.randomUUID()}`, onSocket);

  // Container engines keep /dev/shm writable under a read-only root file system.
  let firstError: unknown;
  for (const parent of new Set([tmpdir(), "/tmp", "/dev/shm"])) {
    try {
      return await listen(newSocketPath(parent), onSocket);
    } catch (error) {
      firstError ??= error;
    }
  }
  throw firstError;
}

function newSocketPath(parent: string): string {
  const prefix = resolve(parent, dirPrefix);
  const bytes = Buffer.byteLength(join(`${prefix}XXXXXX`, socketName));
  if (bytes > pathBytesMax) throw new Error(`the path of ${parent} is too long for a socket`);

  return join(mkdtempSync(prefix), socketName);
}

async function listen(address: string, onSocket: (socket: Duplex) => void): Promise<Listening> {
  const stop = await listenLocally(address, onSocket).catch((error: unknown) => {
    removeAddress(address);
    throw error;
  });

  const close = () => {
    stop();
    removeAddress(address);
  };
  return { address, close };
}

/**
 * Whether a socket is in a directory that only this process's user can enter. Any user can take the name of
 * one that has been removed.
 */
export function isPrivate(address: string): boolean {
  try {
    const stats = lstatSync(dirname(address));
    return stats.isDirectory() && stats.uid === process.geteuid!() && (stats.mode & 0o077) === 0;
  } catch {
    return false;
  }
}

/** Removes a socket and its directory, if they are this user's. Ignores errors. */
export function removeAddress(address: string): void {
  if (isPipe || basename(address) !== socketName || !isPrivate(address)) return;

  try {
    rmSync(address, { force: true });
    rmdirSync(dirname(address));
  } catch {
    // It stays until the system cleans its temporary directory.
  }
}

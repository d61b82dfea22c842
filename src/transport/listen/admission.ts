/** File descriptors reserved for the WAL, the database and peer connections, as in etcd. */
const reservedFiles = 150;
/** Assumed open file limit if the system does not report one. */
const defaultOpenFiles = 10_000;

/** The part of `reservedFiles` that is set aside for connections to the peer port. */
const reservedPeerFiles = 64;

/** Returns the peer port's connection limit (64 to 1,024), given the open file limit (NaN if unknown). */
export function peerConnectionsMaxFor(openFilesMax: number): number {
  const files = openFilesMax > 0 ? openFilesMax : defaultOpenFiles;
  return Math.max(reservedPeerFiles, Math.min(1024, Math.floor((files - 1024) / 8)));
}

/**
 * Returns the client connection limit, given the open file limit (NaN if unknown) and the peer port's
 * connection limit.
 */
export function connectionsMaxFor(openFilesMax: number, peerConnections = 0): number {
  const files = openFilesMax > 0 ? openFilesMax : defaultOpenFiles;
  return files - Math.min(reservedFiles, files >> 1) - Math.max(0, peerConnections - reservedPeerFiles);
}

/**
 * At the limit, connections idle for at least this long are closed first. A newer one may be about to send a
 * request, since clients often connect in bursts.
 */
const idleGraceMs = 1_000;

/** A server whose connections count toward the limit. */
export interface AdmittingServer {
  readonly openConnections: number;
  /**
   * Closes the oldest connection that has never sent a request. Returns false if none is at least `minAgeMs`
   * old.
   */
  closeOldestNew(minAgeMs: number): boolean;
  /** Closes the connection that has been idle longest. Returns false if none has been idle for `minAgeMs`. */
  closeOldestIdle(minAgeMs: number): boolean;
}

/**
 * Limits client connections across all servers of a process. Each connection uses a file descriptor, and a
 * process that runs out can neither accept connections nor create a WAL file. At the limit, an idle
 * connection is closed to admit a new one.
 */
export class Admission {
  readonly #max: number;
  readonly #servers: AdmittingServer[] = [];

  constructor(max: number) {
    this.#max = max;
  }

  join(server: AdmittingServer): void {
    this.#servers.push(server);
  }

  /** Returns whether a new connection may be accepted, closing an idle one if necessary. */
  admit(): boolean {
    const open = this.#servers.reduce((sum, { openConnections }) => sum + openConnections, 0);
    if (open < this.#max) return true;
    return this.#closeOne(idleGraceMs) || this.#closeOne(0);
  }

  #closeOne(minAgeMs: number): boolean {
    return (
      this.#servers.some((server) => server.closeOldestNew(minAgeMs)) ||
      this.#servers.some((server) => server.closeOldestIdle(minAgeMs))
    );
  }
}

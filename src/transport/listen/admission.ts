/** Files that a process keeps for itself, as in etcd: for its log, its database and the other members. */
const reservedFiles = 150;
/** Where a system does not tell how many files there may be. */
const defaultOpenFiles = 10_000;

/** The part of `reservedFiles` that is set aside for connections to the peer port. */
const reservedPeerFiles = 64;

/** Returns the connection limit of the peer port, from 64 to 1,024, for a limit of open files (NaN if unknown). */
export function peerConnectionsMaxFor(openFilesMax: number): number {
  const files = openFilesMax > 0 ? openFilesMax : defaultOpenFiles;
  return Math.max(reservedPeerFiles, Math.min(1024, Math.floor((files - 1024) / 8)));
}

/** Returns the limit of client connections for a limit of open files (NaN if unknown), beside `peerConnections`. */
export function connectionsMaxFor(openFilesMax: number, peerConnections = 0): number {
  const files = openFilesMax > 0 ? openFilesMax : defaultOpenFiles;
  return files - Math.min(reservedFiles, files >> 1) - Math.max(0, peerConnections - reservedPeerFiles);
}

/** Who has said nothing for so long goes first. Before that, a client may be about to speak: many come at once. */
const patienceMs = 1_000;

/** A server whose connections are counted. */
export interface AdmittingServer {
  readonly openConnections: number;
  /** Ends the oldest on which nothing was ever asked. False if there is none of `leastMs` milliseconds. */
  endNewcomer(leastMs: number): boolean;
  /** Ends the one that has waited longest for another request. False if none has for `leastMs` milliseconds. */
  endIdle(leastMs: number): boolean;
}

/**
 * The clients' connections of a process, over all its servers. Each is an open file, and a process that has no more of them
 * can neither accept anybody nor begin another file of its log. So when there are too many, one on which nothing is asked
 * gives way to whoever comes.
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

  /** Whether one more may come in; somebody may have had to go for it. */
  admit(): boolean {
    const open = this.#servers.reduce((sum, { openConnections }) => sum + openConnections, 0);
    if (open < this.#max) return true;
    return this.#endOne(patienceMs) || this.#endOne(0);
  }

  #endOne(leastMs: number): boolean {
    return (
      this.#servers.some((server) => server.endNewcomer(leastMs)) ||
      this.#servers.some((server) => server.endIdle(leastMs))
    );
  }
}

/** The gateway's upstream servers. The server for each connection is selected according to RFC 2782. */

export interface Endpoint {
  readonly host: string;
  readonly port: number;
  /** Lower values are preferred: connections go to the lowest priority that has an active server. */
  readonly priority: number;
  /** Relative share of the connections within its priority. Servers with weight 0 are used round-robin. */
  readonly weight: number;
}

export interface Remote extends Endpoint {
  /** `host:port`. */
  readonly address: string;
  isActive: boolean;
}

export class Remotes {
  readonly all: readonly Remote[];
  readonly #randomBelow: (limit: number) => number;
  #nextIndex = 0;

  constructor(endpoints: readonly Endpoint[], randomBelow: (limit: number) => number) {
    this.#randomBelow = randomBelow;
    this.all = endpoints.map((endpoint) => ({ ...endpoint, address: addressOf(endpoint), isActive: true }));
  }

  /**
   * Picks a server that is not in `tried`, preferring active ones. Returns undefined if all have been tried.
   */
  pick(tried: ReadonlySet<Remote> = new Set()): Remote | undefined {
    const left = this.all.filter((remote) => !tried.has(remote));
    const active = left.filter(({ isActive }) => isActive);
    const possible = active.length > 0 ? active : left;
    const best = Math.min(...possible.map(({ priority }) => priority));
    const candidates = possible.filter(({ priority }) => priority === best);
    const weighted = candidates.filter(({ weight }) => weight > 0);
    const unweighted = candidates.filter(({ weight }) => weight === 0);
    // If some servers have weights, those with weight 0 get only 1% of the connections.
    if (weighted.length > 0 && (unweighted.length === 0 || this.#randomBelow(100) > 0)) {
      return this.#byWeight(weighted);
    }
    return unweighted.length === 0 ? undefined : unweighted[this.#nextIndex++ % unweighted.length];
  }

  #byWeight(weighted: readonly Remote[]): Remote {
    let left = this.#randomBelow(weighted.reduce((sum, { weight }) => sum + weight, 0));
    for (const remote of weighted) {
      left -= remote.weight;
      if (left < 0) return remote;
    }
    return weighted.at(-1)!;
  }
}

const addressOf = ({ host, port }: Endpoint): string =>
  host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;

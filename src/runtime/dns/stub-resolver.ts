/**
 * A stub resolver that behaves like Go's, and so like etcd on Linux: it keeps no response, reads its files
 * again for each lookup, and tries the next search domain after any failure.
 *
 * `dns.lookup` cannot replace it, because each call holds one of a few threads until getaddrinfo returns.
 * Node has two for that by default, so two silent names delay every other lookup, also the application's own,
 * and the exit of the process, by 10 s. If AAAA queries are dropped, getaddrinfo takes 15 s instead of 10.
 */
import { readFile } from "node:fs/promises";
import { hostname } from "node:os";
import type { Answer, SrvAnswer, StringAnswer } from "dns-packet";
import type { Clock } from "../../lib/clock.ts";
import { systemClock } from "../system-clock.ts";
import type { RecordType } from "./dns-query.ts";
import { LookupError } from "./lookup-error.ts";
import {
  addressesInHosts,
  type DnsServer,
  namesInHosts,
  parseResolvConf,
  prefersDns,
  type ResolverConfig,
  reverseName,
  searchList,
} from "./resolver-files.ts";

export interface StubResolverOptions {
  /** Returns the text of a file in /etc, or "" if it cannot be read. */
  readonly read?: (name: "hosts" | "resolv.conf" | "nsswitch.conf") => Promise<string>;
  /** Replaces the servers in resolv.conf. */
  readonly servers?: readonly DnsServer[];
  readonly clock?: Pick<Clock, "monotonicMs">;
}

const readSystemFile = (name: string): Promise<string> => readFile(`/etc/${name}`, "utf8").catch(() => "");

/**
 * A lookup shares a search for at most this long. A server can take seconds to give up on a missing name, as
 * Docker's does when its upstream is silent, and would meanwhile resolve the name at once for a new query.
 */
const shareMsMax = 500;

/** A search whose lookups have no result yet. */
interface Search extends PromiseWithResolvers<readonly Answer[]> {
  readonly startedMs: number;
}

/** The records for one name and type, or the reason why there are none. */
type Outcome = readonly Answer[] | LookupError;

/** Each method returns at least one result, or throws LookupError. */
export class StubResolver {
  readonly #read: NonNullable<StubResolverOptions["read"]>;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #servers: StubResolverOptions["servers"];
  /** By name and record types, oldest first. */
  readonly #searches = new Map<string, readonly Search[]>();
  #queryCount = 0;

  constructor({ read = readSystemFile, servers, clock = systemClock }: StubResolverOptions = {}) {
    this.#clock = clock;
    this.#read = read;
    this.#servers = servers;
  }

  /** Returns the IP addresses of a host name. */
  addressesOf(name: string): Promise<string[]> {
    const inHosts = (hosts: string): string[] => {
      const found = addressesInHosts(hosts, name);
      // RFC 6761, 6.3. A minimal container may have no hosts file.
      const isLoopback = found.length === 0 && /^localhost\.?$/i.test(name);
      return isLoopback ? ["127.0.0.1", "::1"] : found;
    };
    return this.#fromHostsOrDns(inHosts, name, ["A", "AAAA"]);
  }

  /** Returns the host names of an IP address. */
  namesOf(address: string): Promise<string[]> {
    return this.#fromHostsOrDns((hosts) => namesInHosts(hosts, address), reverseName(address), ["PTR"]);
  }

  /** Returns the SRV records of a name. */
  async servicesOf(name: string): Promise<SrvAnswer["data"][]> {
    const answers = await this.#share(name, ["SRV"]);
    return answers.map((answer) => (answer as SrvAnswer).data);
  }

  async #fromHostsOrDns(
    inHosts: (hosts: string) => string[],
    name: string,
    types: readonly RecordType[],
  ): Promise<string[]> {
    const [hosts, nsswitch] = await Promise.all([this.#read("hosts"), this.#read("nsswitch.conf")]);
    const listed = inHosts(hosts);
    if (listed.length > 0 && !prefersDns(nsswitch)) return listed;

    try {
      const answers = await this.#share(name, types);
      return answers.map((answer) => (answer as StringAnswer).data);
    } catch (error) {
      if (listed.length > 0) return listed;
      throw error;
    }
  }

  /**
   * The first search for a name that finds records resolves all pending lookups of that name. A search that
   * takes longer than its caller's dial timeout, as when the first server is silent, thereby serves the next
   * dial.
   */
  #share(name: string, types: readonly RecordType[]): Promise<readonly Answer[]> {
    const key = `${name} ${types}`;
    const pending = () => this.#searches.get(key) ?? [];
    const startedMs = this.#clock.monotonicMs();
    const latest = pending().at(-1);
    if (latest !== undefined && startedMs - latest.startedMs < shareMsMax) return latest.promise;

    const search = { startedMs, ...Promise.withResolvers<readonly Answer[]>() };
    this.#searches.set(key, [...pending(), search]);

    const resolveAll = (answers: readonly Answer[]) => {
      for (const { resolve } of pending()) resolve(answers);
      this.#searches.delete(key);
    };
    const rejectOne = (error: unknown) => {
      search.reject(error);
      const others = pending().filter((other) => other !== search);
      if (others.length > 0) this.#searches.set(key, others);
      else this.#searches.delete(key);
    };
    this.#search(name, types).then(resolveAll, rejectOne);
    return search.promise;
  }

  /** Returns the records of the first name in the search list that has any. */
  async #search(name: string, types: readonly RecordType[]): Promise<readonly Answer[]> {
    const parsed = parseResolvConf(await this.#read("resolv.conf"), hostname());
    const config = { ...parsed, servers: this.#servers ?? parsed.servers };

    let reported: LookupError | undefined;
    for (const candidate of searchList(name, config)) {
      const pending: Promise<Outcome>[] = [];
      for (const type of types) {
        if (config.isSequential) await pending.at(-1);
        pending.push(this.#queryServers(name, candidate, type, config));
      }

      const outcomes = await Promise.all(pending);
      const answers = outcomes.flatMap((outcome) => (outcome instanceof LookupError ? [] : outcome));
      if (answers.length > 0) return answers;

      // The error for the name itself says more than that for a search domain.
      if (reported === undefined || candidate === `${name}.`) reported = outcomes[0] as LookupError;
    }
    throw reported ?? new LookupError(name, { code: "ENOTFOUND" });
  }

  /** Queries the servers in turn for `candidate`, until one has its records or knows that there are none. */
  async #queryServers(
    name: string,
    candidate: string,
    type: RecordType,
    config: ResolverConfig,
  ): Promise<Outcome> {
    // Most processes resolve only `localhost`.
    const { query } = await import("./dns-query.ts");
    const { servers, attempts, rotates } = config;
    const first = rotates ? this.#queryCount++ : 0;

    let failure: LookupError | undefined;
    for (let tried = 0; tried < attempts * servers.length; tried++) {
      const server = servers[(first + tried) % servers.length]!;
      try {
        const answers = await query(server, candidate, type, config);
        return answers.length > 0 ? answers : new LookupError(name, { code: "ENOTFOUND" }, server);
      } catch (cause) {
        failure = new LookupError(name, cause, server);
      }
    }
    return failure!;
  }
}

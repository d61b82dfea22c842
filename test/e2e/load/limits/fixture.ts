/** The data that makes responses large, and the client that sets up each case. */

import { extensionServices, services } from "../../../../src/api/grpc/services.ts";
import { decode } from "../../../../src/codec/messages.ts";
import { methodsOf, type NameOf, type ServiceMethod } from "../../../../src/codec/services.ts";
import { GrpcClient } from "../../../framework/grpc-client.ts";
import { requestBytesMax, toProtobuf } from "./protocols.ts";

/** Every method of the server, by `Service/Method`. */
export const methods: ReadonlyMap<string, ServiceMethod> = new Map(
  [...services, ...extensionServices]
    .flatMap(methodsOf)
    .map((method) => [method.path.split(".").at(-1)!, method]),
);

/** The size of a field that fills a request. */
export const fieldBytes = requestBytesMax - 256;
export const accounts = 1_000;
/** The lease that the small keys are attached to. The IDs up to `Size.leases` exist as well. */
export const sharedLease = 1n;

/** The amount of data in a fixture. */
export interface Size {
  readonly largeValues: number;
  /** How many of the large values fit into the largest response that a small member builds in memory. */
  readonly valuesPerResponse: number;
  /** A multiple of 100. */
  readonly smallKeys: number;
  readonly leases: number;
}

/** A member with 128 MiB builds responses of up to 48 MiB, which is half of the large values. */
export const fullSize: Size = { largeValues: 64, valuesPerResponse: 31, smallKeys: 100_000, leases: 20_000 };

/** The memory that a member has for state and responses, relative to a member with 128 MiB. */
export const capacityOf = (limitMiB: number): number => (limitMiB - 32) / (128 - 32);

export const bytes = (text: string): Uint8Array => Buffer.from(text);
/** `start`, extended to `length` characters. */
export const long = (start: string, length = fieldBytes): string => start.padEnd(length, "a");
/** The key range of a prefix that ends with a slash. */
export const under = (prefix: string) => ({
  key: bytes(prefix),
  range_end: bytes(`${prefix.slice(0, -1)}0`),
});
/** The large keys sort by their index. */
export const largeKey = (index: number): string => `large/${String(index).padStart(3, "0")}`;
export const times = <T>(count: number, make: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, index) => make(index));

/** The flags of a server that a `Fixture` populates. */
export const fixtureFlags = ["--bcrypt-cost=4", "--auth-token-ttl=86400"];

export class Fixture {
  readonly url: string;
  readonly size: Size;
  token = "";
  #longKeys = 0;
  readonly #client: GrpcClient;

  constructor(url: string, size = fullSize) {
    this.url = url;
    this.size = size;
    this.#client = new GrpcClient(url);
  }

  /** Calls a unary method over gRPC, as root. */
  async call<Response = unknown>(name: string, request: object = {}): Promise<Response> {
    const method = methods.get(name)!;
    const metadata = this.token === "" ? {} : { token: this.token };
    const response = await this.#client.unary(method.path, toProtobuf(method, request), 120_000, metadata);
    return decode(method.output as NameOf<Response>, response);
  }

  async populate(): Promise<void> {
    await this.grantLeases();
    await this.putLargeValues();
    await this.putLeasedKeys();
    await this.enableAuth();
  }

  grantLeases(): Promise<void> {
    const grant = (i: number) => this.call("Lease/LeaseGrant", { ID: BigInt(i + 1), TTL: 86_400n });
    return this.repeat(this.size.leases, grant);
  }

  async putLargeValues(): Promise<void> {
    for (let i = 0; i < this.size.largeValues; i++) await this.put(largeKey(i), long(""));
  }

  putLeasedKeys(): Promise<void> {
    return this.putSmallKeys("small/", this.size.smallKeys, sharedLease);
  }

  async enableAuth(): Promise<void> {
    await this.call("Auth/UserAdd", { name: "root", password: "root" });
    await this.call("Auth/UserGrantRole", { user: "root", role: "root" });
    await this.repeat(accounts, async (i) => {
      const name = long(`${i}-`, 100);
      await this.call("Auth/UserAdd", { name, options: { no_password: true } });
      await this.call("Auth/RoleAdd", { name });
    });
    await this.call("Auth/AuthEnable");
    await this.logIn();
  }

  async ensureLongKeys(): Promise<void> {
    for (; this.#longKeys < 8; this.#longKeys++) await this.put(long(`long/${this.#longKeys}`), "");
  }

  async logIn(): Promise<void> {
    this.token = "";
    const credentials = { name: "root", password: "root" };
    this.token = (await this.call<{ token: string }>("Auth/Authenticate", credentials)).token;
  }

  /** Resolves to the revision of the put. */
  async put(key: string, value: string): Promise<bigint> {
    const request = { key: bytes(key), value: bytes(value) };
    return (await this.call<{ header: { revision: bigint } }>("KV/Put", request)).header.revision;
  }

  /** Discards the history, and resolves once it is removed. */
  async compact(): Promise<void> {
    const revision = await this.put("txn", "");
    await this.call("KV/Compact", { revision, physical: true });
  }

  /** `count` must be a multiple of 100. */
  putSmallKeys(prefix: string, count: number, lease = 0n, suffix = ""): Promise<void> {
    const put = (i: number) => ({
      request_put: { key: bytes(`${prefix}${i}${suffix}`), value: bytes(long("", 100)), lease },
    });
    return this.repeat(count / 100, (i) =>
      this.call("KV/Txn", { success: times(100, (j) => put(100 * i + j)) }),
    );
  }

  close(): void {
    this.#client.close();
  }

  /** Runs `call` for each index below `count`, 50 at a time. */
  async repeat(count: number, call: (index: number) => Promise<unknown>): Promise<void> {
    let next = 0;
    const worker = async () => {
      while (next < count) await call(next++);
    };
    await Promise.all(times(50, worker));
  }
}

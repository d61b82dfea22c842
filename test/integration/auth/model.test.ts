/**
 * Checks authorization against its specification in docs/operations/authentication.md, with random
 * permissions and requests.
 *
 * Two servers hold the same readable keys, and differ in all the others. A user sends both the same requests.
 * The responses must be equal, apart from the documented exceptions, and no key may change that the user may
 * not write. A failure prints its seed; reproduce it with `AUTH_SEED=… AUTH_RUNS=1`.
 */
import assert from "node:assert/strict";
import { it } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { create, type DescMethod, fromBinary, toBinary, toJsonString } from "@bufbuild/protobuf";
import { HealthStatus } from "../../../src/api/grpc/health/health-status.ts";
import { createRoutes } from "../../../src/api/grpc/services.ts";
import { Permission_Type } from "../../../src/codec/gen/authpb/auth_pb.ts";
import {
  Auth,
  KV,
  Lease,
  type RangeResponse,
  Watch,
  WatchCreateRequestSchema,
} from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { Explore } from "../../../src/codec/gen/etclitepb/explore_pb.ts";
import { Election } from "../../../src/codec/gen/v3electionpb/v3election_pb.ts";
import { Lock } from "../../../src/codec/gen/v3lockpb/v3lock_pb.ts";
import { Prng } from "../../../src/lib/testing/prng.ts";
import { systemClock } from "../../../src/runtime/system-clock.ts";
import { fakeAuthentication } from "../../../src/server/auth/testing/fake-tokens.ts";
import type { EtcdServer } from "../../../src/server/etcd-server.ts";
import type { GrpcRoutes } from "../../../src/transport/grpc.ts";
import { LocalCall } from "../../../src/transport/local/local-call.ts";
import { pathOf } from "../../framework/test-client.ts";
import { startTestServer } from "../../framework/test-server.ts";
import { bytesOf, type Fields, keys, leases, randomMessage, randomRange, textOf } from "./random-requests.ts";

const firstSeed = Number(process.env["AUTH_SEED"] ?? 1);
const runs = Number(process.env["AUTH_RUNS"] ?? 30);
const requestsPerRun = 80;
const denied = "etcdserver: permission denied";

const { put, deleteRange, txn, range, rangeStream, compact } = KV.method;
const { leaseRevoke, leaseTimeToLive, leaseLeases, leaseKeepAlive } = Lease.method;
const methods: readonly DescMethod[] = [
  ...[put, put, put, deleteRange, txn, txn, txn, txn, range, range, rangeStream, compact],
  ...[leaseRevoke, leaseTimeToLive, leaseLeases, leaseKeepAlive, Watch.method.watch],
  ...[Explore.method.listLevel, Explore.method.listSizes, Explore.method.findKeys, Lock.method.unlock],
  ...[Election.method.leader, Election.method.proclaim, Election.method.resign],
];

/** The responses of a call, or its error message. */
type Outcome = Fields[] | string;

class AuthServer {
  readonly server: EtcdServer;
  readonly #routes: GrpcRoutes;

  constructor(server: EtcdServer) {
    this.server = server;
    this.#routes = createRoutes(server, new HealthStatus());
  }

  async call(user: string, method: DescMethod, request: Fields): Promise<Outcome> {
    const peer = { address: "test", secure: true, certificateCommonName: user };
    const call = new LocalCall(this.#routes, { path: pathOf(method), metadata: new Map(), peer });
    const send = (fields: Fields) => call.send(toBinary(method.input, create(method.input, fields)));
    const responses: Fields[] = [];
    try {
      await send(request);
      // The progress notification follows the events of a watch.
      if (method === Watch.method.watch) await send({ requestUnion: { case: "progressRequest", value: {} } });
      else call.halfClose();
      for (let parts = await call.next(); parts; parts = await call.next()) {
        const response: Fields = fromBinary(method.output, Buffer.concat([...parts]));
        responses.push(response);
        if (response["watchId"] === -1n || response["canceled"]) break;
      }
      if (method !== Watch.method.watch) return responses;
      // How events are batched depends on timing.
      return [responses[0]!, ...responses.flatMap((response) => response["events"] as Fields[])];
    } catch (error) {
      return (error as Error).message;
    } finally {
      call.cancel();
    }
  }

  async asRoot(method: DescMethod, request: Fields): Promise<Fields> {
    const outcome = await this.call("root", method, request);
    if (typeof outcome === "string") throw new Error(`${method.name}: ${outcome}`);
    return outcome[0]!;
  }

  async rows(): Promise<RangeResponse["kvs"]> {
    return ((await this.asRoot(range, { key: bytesOf("\0"), rangeEnd: bytesOf("\0") })) as RangeResponse).kvs;
  }
}

const contains = ([from, to]: readonly [string, string], key: string): boolean =>
  to === "" ? key === from : key >= from && (to === "\0" || key < to);

/** One user with random roles, on two servers. */
class Run {
  readonly #random: Prng;
  readonly #worlds: readonly AuthServer[];
  readonly #granted = new Map<string, { permType: Permission_Type; range: [string, string] }>();

  constructor(seed: number, worlds: readonly AuthServer[]) {
    this.#random = new Prng(seed);
    this.#worlds = worlds;
  }

  #may(access: Permission_Type, key: string): boolean {
    return [...this.#granted.values()].some(
      ({ permType, range }) =>
        (permType === access || permType === Permission_Type.READWRITE) && contains(range, key),
    );
  }

  #mayRead = (key: string) => this.#may(Permission_Type.READ, key);
  #mayWrite = (key: string) => this.#may(Permission_Type.WRITE, key);

  async #onBoth(method: DescMethod, request: Fields): Promise<void> {
    for (const world of this.#worlds) await world.asRoot(method, request);
  }

  async setUpUsers(): Promise<void> {
    const random = this.#random;
    const auth = Auth.method;
    for (const name of ["root", "user"])
      await this.#onBoth(auth.userAdd, { name, options: { noPassword: true } });
    await this.#onBoth(auth.userGrantRole, { user: "root", role: "root" });
    for (const name of ["r1", "r2", "unassigned"]) {
      await this.#onBoth(auth.roleAdd, { name });
      if (name !== "unassigned") await this.#onBoth(auth.userGrantRole, { user: "user", role: name });
      const starts = new Set<string>();
      for (let count = 1 + random.below(4); starts.size < count;) {
        const [key, end] = randomRange(random);
        if (key === "" || starts.has(key) || (end > "\0" && end <= key)) continue;
        starts.add(key);
        const permType = random.pick([
          Permission_Type.READ,
          Permission_Type.WRITE,
          Permission_Type.READWRITE,
        ]);
        await this.#onBoth(auth.roleGrantPermission, {
          name,
          perm: { permType, key: bytesOf(key), rangeEnd: bytesOf(end) },
        });
        if (name !== "unassigned") this.#granted.set(`${name} ${key}`, { permType, range: [key, end] });
      }
    }
    await this.#onBoth(auth.authEnable, {});
  }

  /**
   * Writes a history with the same revisions on both servers. Each makes its own choices for the unreadable
   * keys.
   */
  async setUpKeys(): Promise<void> {
    const random = this.#random;
    for (const ID of leases) await this.#onBoth(Lease.method.leaseGrant, { ID, TTL: 600n });
    const write = (key: string, isPut = random.chance(0.7)) => {
      const lease = random.chance(0.06) ? random.pick(leases) : 0n;
      const value = { key: bytesOf(key), value: bytesOf(random.pick(["a", "b"])), lease };
      return { request: isPut ? { case: "requestPut", value } : { case: "requestDeleteRange", value } };
    };
    const some = (of: readonly string[]) => of.filter(() => random.chance(0.3));
    for (let revision = 2; revision <= 7; revision++) {
      const always = random.pick(keys);
      const others = keys.filter((key) => key !== always);
      const shared = [write(always, true), ...some(others.filter(this.#mayRead)).map((key) => write(key))];
      for (const world of this.#worlds) {
        const own = some(others.filter((key) => !this.#mayRead(key))).map((key) => write(key));
        await world.asRoot(txn, { success: [...shared, ...own] });
      }
    }
  }

  /**
   * Sends one request. Resolves to the outcome, or to undefined if the readable keys may differ from now on.
   */
  async step(method: DescMethod): Promise<Outcome | undefined> {
    const ranges = [...this.#granted.values()].map(({ range }) => range);
    const single = keys
      .filter((key) => this.#mayRead(key) || this.#mayWrite(key))
      .map((key) => [key, ""] as const);
    const generate = (schema = method.input) =>
      randomMessage(this.#random, schema, [...ranges, ...ranges, ...single]);
    const request =
      method === Watch.method.watch
        ? {
            requestUnion: {
              case: "createRequest",
              value: { ...generate(WatchCreateRequestSchema), watchId: 0n },
            },
          }
        : generate();
    const what = `${method.name} ${toJsonString(method.input, create(method.input, request))}`;
    const outcomes: Outcome[] = [];
    let isDeniedByLease = false;
    for (const world of this.#worlds) {
      const before = await world.rows();
      const outcome = await world.call("user", method, request);
      const fixed = (rows: typeof before) => rows.filter(({ key }) => !this.#mayWrite(textOf(key)));
      assert.deepEqual(fixed(await world.rows()), fixed(before), `changed a key without permission: ${what}`);
      outcomes.push(outcome);
      // A denial shows that a lease has a key that the user may not access.
      const may = method === leaseLeases || method === leaseTimeToLive ? this.#mayRead : this.#mayWrite;
      const isNamed = (lease: bigint) => method === leaseLeases || what.includes(`"${lease}"`);
      isDeniedByLease ||=
        outcome === denied &&
        before.some(({ key, lease }) => lease !== 0n && isNamed(lease) && !may(textOf(key)));
    }
    // A delete shows how many keys it removed, and with the revision whether it removed any.
    const hidesCount = method === leaseRevoke || this.#deletesUnreadable(method, request);
    const [first, second] = outcomes.map((outcome) =>
      without(outcome, hidesCount ? ["TTL", "deleted", "header"] : ["TTL"]),
    );
    if (isDeniedByLease && !isDeepStrictEqual(first, second)) return undefined;
    assert.deepEqual(first, second, `revealed something about unreadable keys: ${what}`);
    const [behind, ahead] = this.#worlds.toSorted(
      (a, b) => a.server.store.revision - b.server.store.revision,
    );
    if (behind!.server.store.revision < ahead!.server.store.revision)
      await behind!.asRoot(put, { key: bytesOf(keys.find((key) => !this.#mayRead(key))!) });
    return outcomes[0];
  }

  #deletesUnreadable(method: DescMethod, request: Fields): boolean {
    if (method === txn) {
      const ops = [request["success"], request["failure"]].flat() as {
        request: { case: string; value: Fields };
      }[];
      const methodOf: Record<string, DescMethod> = { requestTxn: txn, requestDeleteRange: deleteRange };
      return ops.some(({ request: op }) => this.#deletesUnreadable(methodOf[op.case] ?? range, op.value));
    }
    if (method !== deleteRange && method !== Lock.method.unlock) return false;
    const deleted = [textOf(request["key"]), textOf(request["rangeEnd"])] as const;
    return keys.some((key) => contains(deleted, key) && !this.#mayRead(key));
  }
}

/** Returns a copy of `value` that lacks the fields `names` at every depth. */
function without(value: unknown, names: readonly string[]): unknown {
  if (value instanceof Uint8Array) return textOf(value);
  if (typeof value !== "object" || value === null) return value;
  const kept = Object.entries(value).filter(([name]) => !names.includes(name));
  return Object.fromEntries(kept.map(([name, field]) => [name, without(field, names)]));
}

it("reveals no key that a user may not read, and changes none that it may not write", async () => {
  const succeeded = new Set<string>();
  for (let seed = firstSeed; seed < firstSeed + runs; seed++) {
    const start = async () => {
      const authentication = fakeAuthentication(undefined, { trustCertificates: true });
      return new AuthServer((await startTestServer({ clock: systemClock, authentication })).server);
    };
    const worlds = [await start(), await start()];
    try {
      const run = new Run(seed, worlds);
      await run.setUpUsers();
      await run.setUpKeys();
      const random = new Prng(seed, 1);
      for (let count = 0; count < requestsPerRun; count++) {
        const method = random.pick(methods);
        const outcome = await run.step(method);
        if (outcome === undefined) break;
        if (typeof outcome !== "string") succeeded.add(method.name);
      }
    } catch (error) {
      throw new Error(`seed ${seed}: ${(error as Error).message}`, { cause: error });
    } finally {
      for (const { server } of worlds) await server.stop();
    }
  }
  // Denying everything would satisfy both properties.
  const expected = [put, deleteRange, txn, range, rangeStream, leaseRevoke, Explore.method.listLevel];
  if (runs >= 30)
    assert.deepEqual(
      expected.map(({ name }) => name).filter((name) => !succeeded.has(name)),
      [],
    );
});

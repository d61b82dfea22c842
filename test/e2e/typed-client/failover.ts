/** The cases that need a cluster of three members, and `runCase`, which runs any case on any platform. */

import {
  ClientError,
  type ConnectOptions,
  type EtcdClient,
  LeaseLostError,
  type Namespace,
  OutcomeUnknownError,
  op,
  TimeoutError,
} from "../../../src/client/api/exports.ts";
import * as auth from "../../../src/client/methods/auth.ts";
import { toBytes } from "../../../src/client/text.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { slowCases } from "./application-cases.ts";
import { contract } from "./contract.ts";
import { equal, ok, rejection, take } from "./expect.ts";

/** `heal` undoes all others and waits until every member is healthy. */
export type Fault = "killLeader" | "pauseFollower" | "isolateFollower" | "killQuorum" | "heal";

export interface Platform {
  readonly connect: (options: ConnectOptions) => Promise<EtcdClient>;
  readonly options: ConnectOptions;
  readonly inject: (fault: Fault) => Promise<void>;
}

type Case = (space: Namespace, platform: Platform, client: EtcdClient) => Promise<void>;

/** Writes two keys per transaction until `signal` aborts, and records each outcome by the value written. */
async function writeUntil(
  space: Namespace,
  name: string,
  signal: AbortSignal,
  outcomes: Map<string, string>,
) {
  for (let count = 0; !signal.aborted; count++) {
    const value = `${name}${count}`;
    try {
      await space.kv.txn().then(op.put("w/a", value), op.put("w/b", value)).commit();
      outcomes.set(value, "applied");
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      outcomes.set(value, error instanceof OutcomeUnknownError ? "unknown" : "not applied");
    }
  }
}

/** Repeats a put, whose outcome may be unknown during a fault, until it is acknowledged. */
const putEventually = (space: Namespace, key: string) =>
  eventually(`${key} is put`, () =>
    space.kv
      .put(key, "v")
      .then(Boolean, (error) => (error instanceof ClientError ? false : Promise.reject(error))),
  );

/** Opens watches on all members, injects `fault` into one, and expects every watch and read to continue. */
async function continuesDuring(space: Namespace, { inject }: Platform, fault: Fault): Promise<void> {
  const startRevision = (await space.kv.put("start", "")) + 1;
  const watchers = [];
  for (let count = 0; count < 6; count++) watchers.push(await space.watch("k", { startRevision }));
  await inject(fault);
  await Promise.all(watchers.map(() => space.kv.get("k")));
  await putEventually(space, "k");
  for (const watcher of watchers) equal((await take(watcher, 1))[0]?.kv.version, 1);
}

export const failover: Readonly<Record<string, Case>> = {
  async "reports every write truthfully, and keeps its watch and lock, across leader kills"(
    space,
    { inject },
  ) {
    await using lock = await space.lock("l", { ttlSeconds: 20 });
    const waiter = space.lock("l", { ttlSeconds: 20 });
    const watcher = await space.watch("w/", { prefix: true });
    const events: { key: string; value: string; version: number }[] = [];
    const watched = (async () => {
      for await (const { kv } of watcher) if (events.push(kv) && kv.key === "w/end") return;
    })();
    const [stop, outcomes] = [new AbortController(), new Map<string, string>()];
    const writers = Promise.all(
      ["x", "y", "z"].map((name) => writeUntil(space, name, stop.signal, outcomes)),
    );
    for (const fault of ["killLeader", "heal", "killLeader", "heal"] as const) {
      await inject(fault);
      const target = events.length + 60;
      await eventually("the watch receives more events", () => events.length >= target);
    }
    stop.abort();
    await writers;
    await space.kv.put("w/end", "");
    await watched;
    const [a, b] = ["w/a", "w/b"].map((wanted) => events.filter(({ key }) => key === wanted));
    const values = new Set(a!.map(({ value }) => value));
    ok(
      a!.every(({ version }, at) => version === at + 1),
      "no event is lost or repeated",
    );
    equal(
      b!.map(({ value }) => value),
      [...values],
    );
    for (const [value, outcome] of outcomes) {
      ok(outcome === "unknown" || values.has(value) === (outcome === "applied"), `${value} was ${outcome}`);
    }
    equal(lock.signal.aborted, false);
    await lock.release();
    await using next = await waiter;
    ok(next.revision > lock.revision, "the waiter has a greater fencing revision");
  },

  "fails over from a member that hangs": (space, platform) =>
    continuesDuring(space, platform, "pauseFollower"),
  "fails over from a partitioned member": (space, platform) =>
    continuesDuring(space, platform, "isolateFollower"),

  async "loses its lease and applies no write without a quorum"(space, { inject }) {
    const lease = await space.lease.hold(4);
    const revision = await space.kv.put("k", "before");
    await eventually("every member has the key", async () => {
      const copies = await Promise.all([1, 2, 3].map(() => space.kv.get("k", { serializable: true })));
      return copies.every((copy) => copy?.modRevision === revision);
    });
    await inject("killQuorum");
    await lease.lost;
    ok(lease.signal.reason instanceof LeaseLostError, "the reason is a LeaseLostError");
    await eventually("a read finds no leader", () =>
      space.kv.get("k", { timeoutMs: 500 }).then(
        () => false,
        (error) => /no leader/.test(error.message),
      ),
    );
    const failed = await rejection(space.kv.put("k", "during", { timeoutMs: 1_000 }), ClientError);
    // The deadline can also pass while an attempt is in flight.
    ok(failed instanceof TimeoutError || failed instanceof OutcomeUnknownError, `${failed} is a timeout`);
    equal((await space.kv.get("k", { serializable: true }))?.value, "before");
    await inject("heal");
    equal((await space.kv.get("k"))?.value, "before");
  },

  async "replaces invalid tokens and reports a denied watch (python-aetcd-denied-watch-fails-silently)"(
    _,
    platform,
    { raw },
  ) {
    const [root, user] = [
      { name: "root", password: "r" },
      { name: "app", password: "a" },
    ];
    for (const account of [root, user]) await raw.unary(auth.userAdd, account);
    for (const { name } of [root, user]) {
      await raw.unary(auth.roleAdd, { name });
      await raw.unary(auth.userGrantRole, { user: name, role: name });
    }
    const perm = { permType: 2, key: toBytes("app/"), range_end: toBytes("app0") };
    await raw.unary(auth.roleGrantPermission, { name: "app", perm });
    await raw.unary(auth.authEnable, {});
    const connectWith = (options: ConnectOptions) => platform.connect({ ...platform.options, ...options });
    // A follower may not have enabled authentication yet.
    await eventually("every member requires authentication", async () => {
      const reads = [1, 2, 3].map(() =>
        raw.unary(auth.userList, {}).then(
          () => false,
          () => true,
        ),
      );
      return (await Promise.all(reads)).every(Boolean);
    });
    await using admin = await connectWith({ user: root });
    try {
      const wrong = connectWith({ user: { ...user, password: "wrong" } });
      equal((await rejection(wrong, ClientError)).reason, "authFailed");
      await using app = await connectWith({ user });
      equal(
        (await rejection(app.watch("other", { startRevision: 1 }), ClientError)).reason,
        "permissionDenied",
      );
      const invalidateTokens = () => admin.raw.unary(auth.userChangePassword, user);
      const lease = await app.lease.grant(60);
      await invalidateTokens();
      const startRevision = await app.kv.put("app/k", "v");
      await invalidateTokens();
      equal((await take(await app.watch("app/k", { startRevision }), 1))[0]?.kv.version, 1);
      await invalidateTokens();
      equal(await app.lease.keepAliveOnce(lease), 60);
      await using byToken = await connectWith({
        token: async () => (await raw.unary(auth.authenticate, user)).token,
      });
      await invalidateTokens();
      equal((await byToken.kv.get("app/k"))?.value, "v");
    } finally {
      await admin.raw.unary(auth.authDisable, {});
    }
  },
};

/**
 * Runs the case with this name, from `contract`, `slowCases` or `failover`, with a new client and an empty
 * namespace.
 */
export async function runCase(name: string, platform: Platform): Promise<void> {
  await using client = await platform.connect(platform.options);
  await (contract[name] ?? slowCases[name] ?? failover[name]!)(
    client.namespace(`${Math.random()}/`),
    platform,
    client,
  );
}

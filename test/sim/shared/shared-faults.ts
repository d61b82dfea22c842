/** The faults that are specific to a shared log. They are injected in addition to those of faults.ts. */
import { create, toBinary } from "@bufbuild/protobuf";
import { MemberRemoveRequestSchema } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { Prng } from "../../../src/lib/testing/prng.ts";
import type { ClientNetwork } from "../clients/client-network.ts";
import type { SimMember } from "../world/sim-member.ts";
import type { SharedWorld } from "./shared-world.ts";
import { healthyLinks } from "./sim-database.ts";

const sharedFaultKinds = [
  "store unreachable",
  "store down",
  "store pause",
  "bad store links",
  "standby away",
  "failover",
  "rollback",
  "restore",
  "lose data",
  "replace",
  "join",
  "abandon",
  "remove",
] as const;
export type SharedFaultKind = (typeof sharedFaultKinds)[number];

const membersMax = 3;
/** Each rollback adds a set of watchers. */
const rollbacksMax = 3;

export interface SharedFaultsOptions {
  readonly world: SharedWorld;
  readonly clients: ClientNetwork;
  readonly random: Prng;
  /** By default a random subset. */
  readonly kinds: readonly SharedFaultKind[] | undefined;
  readonly onRollback: () => void;
}

export class SharedFaults {
  readonly #options: SharedFaultsOptions;
  readonly #kinds: readonly SharedFaultKind[];
  readonly #everyMs: number;
  readonly counts = new Map<SharedFaultKind, number>();
  #isStopped = false;

  constructor(options: SharedFaultsOptions) {
    const { random, kinds } = options;
    this.#options = options;
    this.#kinds = kinds ?? sharedFaultKinds.filter(() => random.chance(0.5));
    this.#everyMs = 600 + random.below(2_500);
  }

  start(): void {
    const { world, random } = this.#options;
    if (this.#kinds.length === 0) return;
    world.cluster.events.after(random.float() * 2 * this.#everyMs, () => {
      if (this.#isStopped) return;
      if (world.active.length === 0) world.add();
      const kind = random.pick(this.#kinds);
      if (this.#inject(kind)) this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
      this.start();
    });
  }

  /** Stops injecting faults. Those that last for a time end by themselves. */
  stop(): void {
    this.#isStopped = true;
    this.#options.world.database.links = healthyLinks;
  }

  /** Returns false if the fault has no target. */
  #inject(kind: SharedFaultKind): boolean {
    const { world, random } = this.#options;
    const { database, cluster, active } = world;
    const { leader } = cluster;
    const victim = leader && active.includes(leader) && random.chance(0.5) ? leader : random.pick(active);
    switch (kind) {
      case "store unreachable":
        database.unreachable.add(victim);
        return this.#later(5_000, () => database.unreachable.delete(victim));
      case "store down":
        database.setDown(true);
        return this.#later(3_000, () => database.setDown(false));
      case "store pause":
        database.pause(random.float() ** 2 * 12_000);
        return true;
      case "bad store links":
        database.links = random.chance(0.7)
          ? { maxMs: 1 + random.below(30), faulty: random.float() * 0.03 }
          : healthyLinks;
        return true;
      case "standby away":
        database.setStandbyAway(true);
        if (random.chance(0.5)) this.#later(300, () => database.cancelWaits());
        return this.#later(4_000, () =>
          random.chance(0.5) ? database.failOver() : database.setStandbyAway(false),
        );
      case "failover":
        database.failOver(random.chance(0.5));
        return true;
      case "rollback":
      case "restore":
        return this.#rollBack(victim, kind);
      case "lose data":
        world.wipe(victim);
        return this.#later(1_000, () => victim.start());
      case "replace":
        return this.#replace(victim);
      case "join":
        return active.length < membersMax && Boolean(world.add());
      case "abandon":
        victim.staysDown = true;
        victim.crash("kill");
        if (active.length === 1) world.add();
        return true;
      case "remove":
        return this.#remove(victim);
    }
  }

  /** Calls `action` after a random delay of up to `maxMs`. */
  #later(maxMs: number, action: () => void): true {
    const { world, random } = this.#options;
    world.cluster.events.after(random.float() * maxMs, action);
    return true;
  }

  /**
   * A member that is up to date usually repairs the log at once, so all but `survivor` may be killed or
   * paused first.
   */
  #rollBack(survivor: SimMember, kind: "rollback" | "restore"): boolean {
    const { world, random, onRollback } = this.#options;
    const { version } = world.database;
    if (version < 2 || this.counts.get(kind) === rollbacksMax) return false;
    const interruption = random.pick([
      "none",
      "none",
      "kill",
      "pause",
      ...(kind === "restore" ? ["wipe", "wipe"] : []),
    ]);
    const spares = random.chance(0.3);
    for (const member of world.cluster.running) {
      if (spares && member === survivor) continue;
      if (interruption === "pause") this.#pause(member);
      if (interruption === "wipe") world.wipe(member);
      else if (interruption === "kill") member.crash("kill");
      else continue;
      this.#later(3_000, () => member.start());
    }
    const how = kind === "restore" ? kind : random.pick(["promotion", "hidden"] as const);
    world.rollBack(Math.max(1, version - 1 - Math.floor(random.float() ** 3 * 300)), how);
    onRollback();
    return true;
  }

  #pause({ clock }: SimMember): void {
    clock!.freeze();
    this.#later(4_000, () => clock!.thaw());
  }

  /** As when an orchestrator replaces a host that it believes to be dead. */
  #replace(old: SimMember): boolean {
    const { world, random } = this.#options;
    if (!old.isRunning) return false;
    this.#pause(old);
    if (random.chance(0.5)) world.replace(old);
    else {
      old.staysDown = true;
      world.add({ peerUrl: old.peerUrl });
      if (random.chance(0.5)) this.#later(6_000, () => old.crash("kill"));
    }
    return true;
  }

  #remove(through: SimMember): boolean {
    const { clients, random } = this.#options;
    const listed = through.server?.cluster.members() ?? [];
    if (listed.length < 2) return false;
    const request = create(MemberRemoveRequestSchema, { ID: random.pick(listed).id });
    void clients.call(
      through,
      "/etcdserverpb.Cluster/MemberRemove",
      toBinary(MemberRemoveRequestSchema, request),
    );
    return true;
  }
}

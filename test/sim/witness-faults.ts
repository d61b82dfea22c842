/** Additional faults for two members and a witness, and the check that such a pair is redundant. */
import type { Prng } from "../../src/lib/testing/prng.ts";
import type { RaftServer } from "../../src/server/raft-server.ts";
import { formatId } from "../../src/state/membership/member.ts";
import { Violation } from "./check/violation.ts";
import type { Faults } from "./faults.ts";
import type { SimCluster } from "./world/sim-cluster.ts";
import type { SimMember } from "./world/sim-member.ts";
import { healthyLink, type SimWitness } from "./world/sim-witness.ts";

const commonKinds = ["outage", "shutdown", "link failure", "witness cut off", "bad witness link"] as const;
/** A member that is left alone with a witness needs the record, so these two sets are not mixed. */
const staticKinds = ["record deleted", "store restored"] as const;
const autoKinds = ["member removed", "lost disk"] as const;
export type WitnessFaultKind = (typeof commonKinds | typeof staticKinds | typeof autoKinds)[number];

export class WitnessFaults {
  readonly counts = new Map<WitnessFaultKind, number>();
  readonly #cluster: SimCluster;
  readonly #witness: SimWitness;
  readonly #faults: Faults;
  readonly #random: Prng;
  readonly #kinds: readonly WitnessFaultKind[];
  #backup: SimWitness["stored"];

  constructor(
    cluster: SimCluster,
    faults: Faults,
    random: Prng,
    { isAuto, kinds }: { readonly isAuto: boolean; readonly kinds: readonly WitnessFaultKind[] | undefined },
  ) {
    this.#cluster = cluster;
    this.#witness = cluster.witness!;
    this.#faults = faults;
    this.#random = random;
    this.#kinds = kinds ?? [...commonKinds, ...(isAuto ? autoKinds : staticKinds)];
  }

  start(): void {
    this.#cluster.events.after(this.#random.below(4_000), () => {
      if (this.#faults.isStopped) {
        this.#witness.link = healthyLink;
        // As `ctl witness status` would. The next periodic read is an hour away.
        for (const { server } of this.#cluster.members)
          void (server as RaftServer | undefined)?.log.witness.inspectHere();
        return;
      }
      const kind = this.#random.pick(this.#kinds);
      if (!this.#faults.isHeld() && this.#witness.requests > 0 && this.#inject(kind))
        this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
      this.start();
    });
  }

  /** @throws Violation if the follower of a leader that needs it could never be elected by the witness. */
  check(): void {
    const { leader } = this.#cluster;
    const node = leader?.node;
    if (node === undefined || node.isSolo) return;
    const { record } = this.#witness;
    if (node.term !== record?.term || !node.confState.voters.some((id) => formatId(id) === record.id)) return;
    if (this.#cluster.members.some(({ hasLostWrites }) => hasLostWrites)) return;
    throw new Violation("redundancy", `the peer and the witness both voted in term ${node.term}`);
  }

  /** What keeps the cluster from surviving the failure of either member; empty if nothing. */
  get missing(): string {
    const isReady = ({ server, node }: SimMember) =>
      (server as RaftServer | undefined)?.log.witness.status.canTakeOver && !node!.isSolo;
    return this.#cluster.members.every(isReady) ? "" : "both members to be able to take over";
  }

  #inject(kind: WitnessFaultKind): boolean {
    const { members, events } = this.#cluster;
    const [random, witness] = [this.#random, this.#witness];
    const victim = random.pick(members);
    const other = members.find((member) => member !== victim)!;
    const later = (run: () => void) => events.after(1_000 + random.below(4_000), run);
    switch (kind) {
      case "outage":
        victim.crash("power");
        later(() => victim.start());
        return true;
      case "shutdown":
        for (const [at, member] of [victim, other].entries()) {
          const stop = () => void (member.isUp && !member.isStopping && member.stop());
          events.after(at * random.below(1_000), stop);
          later(() => member.start());
          events.after(8_000, () => member.start());
        }
        return true;
      case "store restored":
        [witness.stored, this.#backup] = [this.#backup, witness.stored];
        witness.storeId += "'";
        return true;
      case "link failure":
        this.#cut(victim, other);
        return true;
      case "witness cut off":
        witness.cutOff.add(victim);
        later(() => witness.cutOff.delete(victim));
        return true;
      case "bad witness link":
        witness.link = random.chance(0.3) ? healthyLink : { ...healthyLink, lost: 0.15, late: 0.25 };
        return true;
      case "record deleted":
        if (witness.stored === undefined) return false;
        witness.stored = undefined;
        return true;
      case "member removed":
        if (this.missing !== "") return false;
        (other.server as RaftServer).log.reconfiguration.remove(victim.id!).catch(() => {});
        this.#cutOnNextChange(other, victim);
        return true;
      case "lost disk":
        victim.crash("power");
        later(() => {
          // Otherwise the victim may have the only copy of a write, or be about to become the holder.
          const isSpare = other.isUp && other.node!.isSolo && other.node!.term >= (victim.node?.term ?? 0);
          if (isSpare && !victim.isRunning && !this.#faults.isStopped) victim.loseDisk();
          victim.start();
        });
        return true;
    }
  }

  #cut(a: SimMember, b: SimMember): void {
    const { network, events } = this.#cluster;
    if (this.#faults.isStopped) return;
    network.cut(a, b);
    network.cut(b, a);
    events.after(1_000 + this.#random.below(4_000), () => network.heal());
  }

  /** Cuts the link when only one of the members knows that the change is committed. */
  #cutOnNextChange(a: SimMember, b: SimMember, pollsLeft = 400): void {
    const sizeAt = ({ node }: SimMember) => node!.confState.voters.length;
    if (sizeAt(a) !== sizeAt(b)) this.#cut(a, b);
    else if (pollsLeft > 0) this.#cluster.events.after(0.5, () => this.#cutOnNextChange(a, b, pollsLeft - 1));
  }
}

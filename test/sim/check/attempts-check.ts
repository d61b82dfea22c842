/** Checks that a serving member stops for a repair only once for one database. */

import type { SimMember } from "../world/sim-member.ts";
import { Violation } from "./violation.ts";

interface Attempt {
  readonly database: symbol;
  readonly process: number;
  /** Whether the member has served that database again, in the same process. */
  hasFailed: boolean;
  /** Whether another fault was in effect before that. */
  isDisturbed: boolean;
}

const databaseOf = ({ images }: SimMember) => images.stores[0]?.id;

export class AttemptsCheck {
  readonly #latest = new Map<SimMember, Attempt>();

  /** @throws Violation */
  onStop(member: SimMember, isDisturbed: boolean): void {
    if (this.#failedAttemptOf(member))
      throw new Violation("one attempt", `${member.name} stops again for the same database`);

    this.#latest.set(member, {
      database: databaseOf(member)!,
      process: member.process,
      hasFailed: false,
      isDisturbed,
    });
  }

  onStart(member: SimMember): void {
    const attempt = this.#latest.get(member);
    if (attempt?.process === member.process) attempt.hasFailed = true;
  }

  onFault(): void {
    for (const attempt of this.#latest.values()) attempt.isDisturbed ||= !attempt.hasFailed;
  }

  /** Call it if a fault has destroyed the member's record of its attempt. */
  forget(member: SimMember): void {
    this.#latest.delete(member);
  }

  /** Whether a member still has the database for which a fault has spoiled its attempt. */
  get hasSpentAttempt(): boolean {
    return [...this.#latest.keys()].some((member) => this.#failedAttemptOf(member)?.isDisturbed);
  }

  #failedAttemptOf(member: SimMember): Attempt | undefined {
    const attempt = this.#latest.get(member);
    return attempt?.hasFailed && attempt.database === databaseOf(member) ? attempt : undefined;
  }
}

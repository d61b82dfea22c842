/** Runs a series of checks on one member, which starts with the first check that `--only` selects. */
import type { ClusterMember } from "../../../framework/cluster/member.ts";
import type { Report } from "../../../framework/report.ts";
import { type LimitedOptions, MemberExitedError, startLimited, whileAlive } from "./limited-cluster.ts";
import { ProbedMember } from "./probed-member.ts";

/** Detects a hang. */
const timeoutMs = 900_000;

interface Options extends LimitedOptions {
  /**
   * The pause between the probe's gets. A stall may appear shorter by this much, but frequent gets slow down
   * the calls.
   */
  readonly probePauseMs: number;
}

export class MemberChecks {
  readonly #report: Report;
  readonly #options: Options;
  #member: ClusterMember | undefined;
  #probed: ProbedMember | undefined;

  constructor(report: Report, options: Options) {
    this.#report = report;
    this.#options = options;
  }

  /** Also fails if the member has exited since the previous check. The next one then has a new member. */
  check(name: string, body: (member: ProbedMember) => Promise<void>): Promise<void> {
    return this.#report.check(name, () => this.#run(body), timeoutMs);
  }

  async close(): Promise<void> {
    this.#probed?.close();
    await this.#member?.kill();
    this.#probed = undefined;
    this.#member = undefined;
  }

  async #run(body: (member: ProbedMember) => Promise<void>): Promise<void> {
    this.#member ??= (await startLimited(this.#options)).members[0]!;
    const member = this.#member;

    try {
      await whileAlive([member], async () => {
        this.#probed ??= await this.#populate(member);
        await body(this.#probed);
      });
    } catch (error) {
      const isUnusable = error instanceof MemberExitedError || this.#probed === undefined;
      if (isUnusable) await this.close();
      throw error;
    }
  }

  async #populate(member: ClusterMember): Promise<ProbedMember> {
    const probed = await ProbedMember.populate(member, this.#options.probePauseMs);
    console.log(`populated a member with ${this.#options.limitMiB} MiB; its unit is ${probed.unitMs} ms`);
    return probed;
  }
}

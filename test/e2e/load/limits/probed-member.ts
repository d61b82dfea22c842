/** A populated member with a probe, on which the cases are measured. */
import assert from "node:assert/strict";
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import type { ClusterMember } from "../../../framework/cluster/member.ts";
import { killOnExit } from "../../../framework/exec.ts";
import { callOf, isOverloaded, prepareRequest } from "./call.ts";
import type { Case } from "./cases.ts";
import { Fixture, times } from "./fixture.ts";
import type { Sample } from "./probe.ts";
import type { Protocol } from "./protocols.ts";
import { mainThreadCpuMs } from "./scheduler-times.ts";

/** A stall that the request causes occurs in every attempt; one that the host causes does not. */
const attemptsMax = 3;

export interface Measurement extends Omit<Sample, "error"> {
  /** The number of calls that had the outcome which the case expects. */
  readonly served: number;
}

export class ProbedMember {
  /** The unit of stalls.ts: the CPU time of this member's main thread for the fixture's 100,000 puts. */
  readonly unitMs: number;
  readonly #fixture: Fixture;
  readonly #probe: ChildProcess;

  private constructor(fixture: Fixture, probe: ChildProcess, unitMs: number) {
    this.#fixture = fixture;
    this.#probe = probe;
    this.unitMs = unitMs;
  }

  static async populate({ url, server }: ClusterMember, probePauseMs: number): Promise<ProbedMember> {
    const { pid } = server!;
    const fixture = new Fixture(url);
    await fixture.grantLeases();
    await fixture.putLargeValues();

    const startMs = mainThreadCpuMs(pid);
    await fixture.putLeasedKeys();
    const unitMs = Math.round(mainThreadCpuMs(pid) - startMs);
    await fixture.enableAuth();

    const probe = fork(join(import.meta.dirname, "probe.ts"), [`${pid}`, url, `${probePauseMs}`]);
    killOnExit(probe);
    return new ProbedMember(fixture, probe, unitMs);
  }

  /**
   * Sends `count` calls at once, and tries again while the stalls are not `isAcceptable`. Resolves to the
   * lowest stalls and the highest peaks of the attempts.
   * @throws Error if no call has the expected outcome, if one fails uncleanly, or if a get fails.
   */
  async measure(
    testCase: Case,
    protocol: Protocol,
    count: number,
    isAcceptable: (measurement: Measurement) => boolean,
  ): Promise<Measurement> {
    let result = await this.#attempt(testCase, protocol, count);
    for (let attempts = 1; attempts < attemptsMax && !isAcceptable(result); attempts++) {
      const next = await this.#attempt(testCase, protocol, count);
      result = {
        serializableMs: Math.min(result.serializableMs, next.serializableMs),
        linearizableMs: Math.min(result.linearizableMs, next.linearizableMs),
        residentMiB: Math.max(result.residentMiB, next.residentMiB),
        anonymousMiB: Math.max(result.anonymousMiB, next.anonymousMiB),
        served: Math.min(result.served, next.served),
      };
    }
    return result;
  }

  close(): void {
    this.#probe.kill();
    this.#fixture.close();
  }

  async #attempt(testCase: Case, protocol: Protocol, count: number): Promise<Measurement> {
    const fixture = this.#fixture;
    const preparedCount = testCase.isPreparedOnce ? 1 : count;
    const requests: object[] = [];
    for (let call = 0; call < preparedCount; call++)
      requests.push(await prepareRequest(testCase, fixture, call));

    const calls = times(count, (call) =>
      callOf(testCase, protocol, fixture, requests[call % preparedCount]!),
    );
    const errors: Error[] = [];
    await this.#tellProbe("start");
    await Promise.all(calls.map((call) => call().catch((error: Error) => errors.push(error))));
    const { error: probeError, ...sample } = (await this.#tellProbe("stop")) as Sample;

    for (let call = 0; call < preparedCount; call++) {
      // A call that was rejected has left nothing to undo.
      await testCase.cleanUp?.(fixture, call).catch((cause: unknown) => {
        if (errors.length === 0) throw cause;
      });
    }

    const isClean = (error: Error) => isOverloaded(error) || testCase.conflict?.test(error.message) === true;
    assert.ifError(errors.length === count ? errors[0] : errors.find((error) => !isClean(error)));
    assert.equal(probeError, undefined, `another client's get has failed: ${probeError}`);
    return { ...sample, served: count - errors.length };
  }

  async #tellProbe(message: "start" | "stop"): Promise<unknown> {
    // The callback ignores the error of a probe that has exited with the member.
    this.#probe.send(message, () => {});
    const [response] = await once(this.#probe, "message");
    return response;
  }
}

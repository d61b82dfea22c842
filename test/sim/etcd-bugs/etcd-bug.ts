/** An etcd bug and the equivalent mistake in etclite. */
export interface EtcdBugText {
  /** The etcd issue number. */
  readonly issue: number;
  /** The title in etcd's list. */
  readonly name: string;
  /** One sentence describing the injected bug, for test/sim/etcd-bugs/RESULTS.md. */
  readonly equivalent: string;
}

export interface EtcdBug extends EtcdBugText {
  /** The test that detects it, for test/sim/etcd-bugs/RESULTS.md. */
  readonly detector: string;
  /** What one attempt consists of. */
  readonly unit: "clusters" | "histories";
  /** Matches the expected failure message. */
  readonly found: RegExp;
  /** A seed that triggers the bug quickly. */
  readonly firstSeed?: number;
  /** Runs the detecting test with the bug injected. Rejects if the bug is detected. */
  readonly run: (seed: number) => Promise<unknown>;
}

export interface Found {
  /** Number of seeds tried until the bug was detected. */
  readonly tries: number;
  readonly message: string;
}

/** Returns undefined if none of `triesMax` seeds detects the bug. */
export async function find(bug: EtcdBug, firstSeed: number, triesMax: number): Promise<Found | undefined> {
  for (let tries = 1; tries <= triesMax; tries++) {
    try {
      await bug.run(firstSeed + tries - 1);
    } catch (error) {
      return { tries, message: error instanceof Error ? error.message : String(error) };
    }
  }
  return undefined;
}

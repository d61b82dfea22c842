/** Scales the fuzzer's limits on CPU time, so that they judge the input and not the host. */

/** The CPU time of `referenceWork` on a host for which the limits apply as written. */
const referenceMs = 10;

function referenceWork(): void {
  const rows = Array.from({ length: 20_000 }, (_, at) => ({ key: `key/${at}`, revision: at }));
  JSON.parse(JSON.stringify(rows));
}

/** Returns how many times longer than that host this one needs for the same work now, and at least 1. */
export function hostSlowdown(): number {
  const timesMs = Array.from({ length: 3 }, () => {
    const start = process.cpuUsage();
    referenceWork();
    const { user, system } = process.cpuUsage(start);
    return (user + system) / 1000;
  });
  return Math.max(1, Math.min(...timesMs) / referenceMs);
}

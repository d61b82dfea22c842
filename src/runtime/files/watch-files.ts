/**
 * Detects file changes by polling every few seconds. Native file watching differs between platforms and
 * misses swapped symlinks, which is how secrets are updated in containers.
 */
import { statSync } from "node:fs";
import { stat } from "node:fs/promises";

const defaultIntervalMs = 2_000;

/** The attributes that change when a file is written or replaced. */
interface FileStats {
  readonly mtimeMs: number;
  readonly ctimeMs: number;
  readonly size: number;
  readonly ino: number;
}

const fingerprint = ({ mtimeMs, ctimeMs, size, ino }: FileStats): string =>
  `${mtimeMs} ${ctimeMs} ${size} ${ino}`;
const gone = "gone";

function fingerprintSync(path: string): string {
  const seen = statSync(path, { throwIfNoEntry: false });
  return seen ? fingerprint(seen) : gone;
}

/**
 * Calls `changed` whenever one of the files changes, starting from their state at the time of this call. Does
 * not keep the process alive.
 */
export function watchFiles(
  paths: readonly string[],
  changed: () => void,
  intervalMs = defaultIntervalMs,
): { close(): void } {
  let fingerprints = paths.map(fingerprintSync).join();
  let isPolling = false;
  const poll = async () => {
    const now = await Promise.all(paths.map((path) => stat(path).then(fingerprint, () => gone)));
    isPolling = false;
    if (now.join() === fingerprints) return;
    fingerprints = now.join();
    if (!closed) changed();
  };
  let closed = false;
  const timer = setInterval(() => {
    // A poll can take a long time on a network file system.
    if (isPolling) return;
    isPolling = true;
    void poll();
  }, intervalMs);
  timer.unref?.();
  return {
    close() {
      closed = true;
      clearInterval(timer);
    },
  };
}

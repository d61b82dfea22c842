/**
 * Signals that terminate a process by default, but that Go binaries such as etcd ignore. Scripts written for
 * other servers send them, for example SIGUSR1 after logrotate has renamed a log.
 */
import { openLibc } from "../libc.ts";

/** SIG_IGN in <signal.h>. */
const ignore = 1;

/**
 * The signals to ignore. On Node, a SIGUSR1 listener also prevents that signal from opening the debugger
 * port.
 */
export const harmlessSignals = [
  "SIGUSR1",
  "SIGUSR2",
  "SIGALRM",
  "SIGXCPU",
  "SIGVTALRM",
  "SIGPROF",
  "SIGIO",
  // Bun uses SIGPWR for its own threads, so it does not terminate the process there.
  ...(process.versions["bun"] === undefined ? (["SIGPWR"] as const) : []),
] as const;

/**
 * Installs no-op handlers. Real-time signals still terminate the process, because no runtime has names for
 * them.
 */
export async function ignoreHarmlessSignals(): Promise<void> {
  if (process.platform === "win32") return;
  for (const signal of harmlessSignals) {
    try {
      process.on(signal, () => {});
    } catch {
      // The signal does not exist on this platform.
    }
  }
  // Deno opens the debugger port on SIGUSR1 even if there is a listener, so the kernel must discard the
  // signal.
  if (process.versions["deno"] === undefined) return;
  const libc = await openLibc({ signal: { parameters: ["i32", "u64"], result: "i64" } });
  const { constants } = await import("node:os");
  libc?.signal(constants.signals.SIGUSR1, ignore);
}

/**
 * Signals that terminate a process by default, but that Go binaries such as etcd ignore. Scripts written for
 * other servers send them, for example SIGUSR1 after logrotate has renamed a log.
 */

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
export function ignoreHarmlessSignals(): void {
  if (process.platform === "win32") return;
  for (const signal of harmlessSignals) {
    try {
      process.on(signal, () => {});
    } catch {
      // The signal does not exist on this platform.
    }
  }
}

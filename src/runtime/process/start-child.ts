/**
 * Starts a user's command as Go's os/exec does: it inherits the descriptors that this process inherited, and
 * the effect of `nohup`. The runtimes' `spawn` closes the descriptors and resets every signal, so on Linux,
 * Bun calls the C library instead. Elsewhere, the command inherits what `spawn` passes on.
 */
import { readFileSync } from "node:fs";
import { constants } from "node:os";
import { childProcess } from "../lazy-builtins.ts";
import { type CFunctions, openLibc } from "../libc.ts";
import { inheritedFds } from "./inherited-fds.ts";

export interface ChildOptions {
  readonly env: Readonly<Record<string, string | undefined>>;
  /** With "ignore", the command reads from the null device. It always inherits stdout and stderr. */
  readonly stdin: "ignore" | "inherit";
  /** Runs the first argument as a command line of the Windows shell. */
  readonly shell?: boolean;
}

/** The exit status, or the number of the signal that killed the process. */
export type ChildExit = { readonly status: number } | { readonly signal: number };

export interface Child {
  readonly pid: number;
  readonly exited: Promise<ChildExit>;
}

const usesLibc = process.platform === "linux" && "bun" in process.versions;

/**
 * Starts `argv[0]`, which is looked up in `PATH` unless it contains a slash.
 * @throws Error with the system's `code`, such as ENOENT or ENOEXEC, if the command cannot be started.
 */
export async function startChild(argv: readonly Uint8Array[], options: ChildOptions): Promise<Child> {
  binding ??= usesLibc ? openLibc(functions) : undefined;
  const libc = await binding;
  if (libc === undefined) return spawnByRuntime(argv, options);

  // If SIGCHLD was ignored at startup, the kernel discards exit statuses until it has a listener.
  if (process.listenerCount("SIGCHLD") === 0) process.on("SIGCHLD", () => {});
  const pid = posixSpawn(libc, argv, options);
  return { pid, exited: waitFor(libc, pid) };
}

function spawnByRuntime(argv: readonly Uint8Array[], { env, stdin, shell }: ChildOptions): Promise<Child> {
  const [command = "", ...args] = argv.map((arg) => Buffer.from(arg).toString());
  return new Promise((resolve, reject) => {
    const child = childProcess().spawn(command, args, { env, shell, stdio: [stdin, "inherit", "inherit"] });
    const exited = new Promise<ChildExit>((onExit) => {
      child.once("exit", (status, signal) => {
        onExit(signal === null ? { status: status ?? 0 } : { signal: constants.signals[signal] });
      });
    });
    child.once("error", reject);
    child.once("spawn", () => resolve({ pid: child.pid!, exited }));
  });
}

const functions = {
  fcntl: { parameters: ["i32", "i32", "i32"], result: "i32" },
  free: { parameters: ["u64"], result: "i32" },
  posix_spawn_file_actions_addopen: { parameters: ["buffer", "i32", "buffer", "i32", "u32"], result: "i32" },
  posix_spawn_file_actions_destroy: { parameters: ["buffer"], result: "i32" },
  posix_spawn_file_actions_init: { parameters: ["buffer"], result: "i32" },
  posix_spawnattr_init: { parameters: ["buffer"], result: "i32" },
  posix_spawnattr_setflags: { parameters: ["buffer", "i32"], result: "i32" },
  posix_spawnattr_setsigdefault: { parameters: ["buffer", "buffer"], result: "i32" },
  posix_spawnattr_setsigmask: { parameters: ["buffer", "buffer"], result: "i32" },
  posix_spawnp: { parameters: ["buffer", "buffer", "buffer", "buffer", "buffer", "buffer"], result: "i32" },
  sigprocmask: { parameters: ["i32", "buffer", "buffer"], result: "i32" },
  strdup: { parameters: ["buffer"], result: "i64" },
  waitpid: { parameters: ["i32", "buffer", "i32"], result: "i32" },
} as const;
type Libc = CFunctions<keyof typeof functions>;
let binding: Promise<Libc | undefined> | undefined;

/** F_SETFD, SIG_BLOCK, POSIX_SPAWN_SETSIGDEF, POSIX_SPAWN_SETSIGMASK and WNOHANG on Linux. */
const setFdFlags = 2;
const blockSignals = 0;
const setSignalDefaults = 4;
const setSignalMask = 8;
const noHang = 1;
/** More than glibc and musl need for posix_spawnattr_t, posix_spawn_file_actions_t or sigset_t. */
const structBytes = 512;
/**
 * If these are ignored, they stay so in a Go binary's child. The runtime itself ignores others, such as
 * SIGPIPE.
 */
const keptSignals = ["SIGHUP", "SIGINT", "SIGTSTP", "SIGTTIN", "SIGTTOU"] as const;
/** A Go binary unblocks these, so its child can be stopped even if they were blocked. */
const unblockedSignals = ["SIGHUP", "SIGINT", "SIGQUIT", "SIGABRT", "SIGTERM", "SIGCHLD"] as const;

const cString = (bytes: Uint8Array): Buffer => Buffer.concat([bytes, Buffer.of(0)]);
const pointerArray = (addresses: readonly number[]): Uint8Array =>
  new Uint8Array(BigUint64Array.from([...addresses, 0], BigInt).buffer);

function posixSpawn(libc: Libc, argv: readonly Uint8Array[], { env, stdin }: ChildOptions): number {
  // Bun replaces a closed standard descriptor with the null device, but marks that close-on-exec too.
  for (const fd of [0, 1, 2, ...inheritedFds()]) libc.fcntl(fd, setFdFlags, 0);

  const actions = new Uint8Array(structBytes);
  libc.posix_spawn_file_actions_init(actions);
  if (stdin === "ignore") libc.posix_spawn_file_actions_addopen(actions, 0, Buffer.from("/dev/null\0"), 0, 0);

  const copy = (bytes: Uint8Array) => libc.strdup(cString(bytes));
  const argAddresses = argv.map(copy);
  const envAddresses = encodeVariables(env).map(copy);

  const pid = Buffer.alloc(4);
  const errno = libc.posix_spawnp(
    pid,
    cString(argv[0]!),
    actions,
    signalAttributes(libc),
    pointerArray(argAddresses),
    pointerArray(envAddresses),
  );
  for (const address of [...argAddresses, ...envAddresses]) libc.free(address);
  libc.posix_spawn_file_actions_destroy(actions);
  if (errno === 0) return pid.readInt32LE();

  const code = Object.entries(constants.errno).find(([, number]) => number === errno)?.[0];
  throw Object.assign(new Error(code ?? `errno ${errno}`), { code });
}

/** Inherited variables get their original bytes, which `process.env` has lost unless they are UTF-8. */
function encodeVariables(env: ChildOptions["env"]): Buffer[] {
  const originals = new Map(initialVariables().map((bytes) => [bytes.toString(), bytes]));
  return Object.entries(env)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => originals.get(`${name}=${value}`) ?? Buffer.from(`${name}=${value}`));
}

function initialVariables(): Buffer[] {
  try {
    const entries = readFileSync("/proc/self/environ", "latin1").split("\0");
    return entries.map((entry) => Buffer.from(entry, "latin1"));
  } catch {
    return [];
  }
}

const maskOf = (signals: readonly NodeJS.Signals[]): bigint =>
  signals.reduce((mask, name) => mask | (1n << BigInt(constants.signals[name] - 1)), 0n);

/**
 * Returns a posix_spawnattr_t that resets all signals except `keptSignals`, and unblocks `unblockedSignals`.
 */
function signalAttributes(libc: Libc): Uint8Array {
  const reset = Buffer.alloc(structBytes);
  reset.writeBigInt64LE(~maskOf(keptSignals));

  // Blocking an empty set only reads the mask.
  const blocked = Buffer.alloc(structBytes);
  libc.sigprocmask(blockSignals, Buffer.alloc(structBytes), blocked);
  blocked.writeBigInt64LE(blocked.readBigInt64LE() & ~maskOf(unblockedSignals));

  const attributes = new Uint8Array(structBytes);
  libc.posix_spawnattr_init(attributes);
  libc.posix_spawnattr_setsigdefault(attributes, reset);
  libc.posix_spawnattr_setsigmask(attributes, blocked);
  libc.posix_spawnattr_setflags(attributes, setSignalDefaults | setSignalMask);
  return attributes;
}

/**
 * A signal listener does not keep the event loop alive, so a timer does. It also covers a blocked SIGCHLD.
 */
const pollIntervalMs = 1000;

function waitFor(libc: Libc, pid: number): Promise<ChildExit> {
  return new Promise((resolve) => {
    const poll = (): void => {
      const waitStatus = Buffer.alloc(4);
      if (libc.waitpid(pid, waitStatus, noHang) !== pid) return;

      clearInterval(timer);
      process.off("SIGCHLD", poll);
      const signal = waitStatus[0]! & 0x7f;
      resolve(signal === 0 ? { status: waitStatus[1]! } : { signal });
    };
    const timer = setInterval(poll, pollIntervalMs);
    process.on("SIGCHLD", poll);
  });
}

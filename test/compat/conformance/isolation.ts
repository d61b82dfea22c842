/** etcd's tests use fixed ports, so each runs in namespaces of its own. */
import { type ExecOptions, type ExecResult, exec, mustExec } from "../../framework/exec.ts";

/** One test binds to the address of the default route. */
const networkSetUp = [
  "ip link set lo up",
  "ip address add 192.0.2.1/32 dev lo",
  "ip route add default dev lo src 192.0.2.1",
].join(" && ");

/**
 * Arguments of `unshare` that run a command in its own network, in which all ports are free, and its own PID
 * namespace, so that no server outlives it. An ordinary user also needs a user namespace.
 */
const isolation = [
  ...(process.getuid?.() === 0 ? [] : ["--map-root-user"]),
  ...["--net", "--pid", "--mount-proc", "--kill-child"],
  ...["sh", "-c", `${networkSetUp} && "$@" 2>&1`, "-"],
];

/** Fails once, with the cause, on a host where every test would fail. */
export async function checkIsolation(): Promise<void> {
  await mustExec("unshare", [...isolation, "true"]);
}

/** Like `exec`, in new namespaces. The command's stderr is part of `stdout`. */
export function execIsolated(command: string, args: string[], options: ExecOptions): Promise<ExecResult> {
  return exec("unshare", [...isolation, command, ...args], options);
}

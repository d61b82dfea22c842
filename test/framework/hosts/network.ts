/** The network of the suites' hosts, 10.0.0.0/24. It exists only in a private network namespace. */
import { spawnSync } from "node:child_process";
import { mustExec } from "../exec.ts";

/** The suite's own address in the hosts' network. */
export const suiteAddress = "10.0.0.254";

export const bridge = "lan";

const insideVariable = "ETCLITE_IN_PRIVATE_NETWORK";

export const ip = (line: string): Promise<unknown> => mustExec("ip", line.split(" "));

/**
 * Runs `script` again, with this process's arguments, in new network, mount and PID namespaces, and exits
 * with its status. In that second process, it creates the network and returns. Requires root.
 *
 * The namespaces have no route to the outside, so fetch the tools first. Their end stops every server.
 */
export async function continueInPrivateNetwork(script: string): Promise<void> {
  if (process.env[insideVariable] !== undefined) return createNetwork();

  const namespaces = ["--net", "--pid", "--kill-child", "--mount-proc"];
  // This shell is process 1, and reaps orphans.
  const init = ["bash", "-c", '"$@"; exit $?', "-"];
  const args = [...namespaces, ...init, process.execPath, script, ...process.argv.slice(2)];
  const env = { ...process.env, [insideVariable]: "1" };
  process.exit(spawnSync("unshare", args, { stdio: "inherit", env }).status ?? 1);
}

/** This process must already have a private network namespace. */
export async function createNetwork(): Promise<void> {
  await ip("link set lo up");
  await ip(`link add ${bridge} address 2:0:0:0:1:0 up type bridge`);
  await ip(`address add ${suiteAddress}/24 dev ${bridge}`);
}

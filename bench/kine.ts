/** Starts kine, which implements only the etcd calls that Kubernetes uses, on top of an SQL database. */
import { spawn } from "node:child_process";
import { closeSync, mkdirSync, openSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { eventually } from "../src/lib/testing/eventually.ts";
import { killOnExit } from "../test/framework/exec.ts";
import { freePort } from "../test/framework/ports.ts";
import type { Context } from "./context.ts";

/** Runs `measure` against a kine that stores its data in the database at `url`. */
export async function withKine(
  context: Context,
  binary: string,
  url: string,
  measure: (clientPort: number) => Promise<void>,
): Promise<void> {
  const dir = join(context.dir, "kine");
  mkdirSync(dir, { recursive: true });
  const port = await freePort();
  const log = openSync(join(dir, "log"), "a");
  const flags = [`--listen-address=127.0.0.1:${port}`, "--metrics-bind-address=0", `--endpoint=${url}`];
  const child = spawn(binary, flags, { cwd: dir, stdio: ["ignore", log, log] });
  closeSync(log);
  killOnExit(child);
  const exited = new Promise((resolve) => child.once("exit", resolve));
  try {
    await eventually("kine accepts connections", () => isListening(port), { intervalMs: 100 });
    await measure(port);
  } finally {
    child.kill("SIGKILL");
    await exited;
    rmSync(dir, { recursive: true, force: true });
  }
}

function isListening(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ port, host: "127.0.0.1" });
    socket.once("connect", () => resolve(true)).once("error", () => resolve(false));
    socket.once("connect", () => socket.destroy());
  });
}

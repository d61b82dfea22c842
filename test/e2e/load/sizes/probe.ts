/**
 * Another client, in a process of its own. It makes linearizable gets in a loop. For each IPC message it
 * reports the stall since the previous one: the most CPU time that the server has used during one get.
 */
import { setTimeout as delay } from "node:timers/promises";
import { cpuSecondsOf } from "../../../framework/server-process.ts";
import { bytes, Fixture } from "../limits/fixture.ts";

export interface Stall {
  readonly stallMs: number;
  /** The first error of a get, other than that of a token which a case has invalidated. */
  readonly error?: string | undefined;
}

const [pid, url] = process.argv.slice(2) as [string, string];
const client = new Fixture(url);

function cpuMs(): number {
  try {
    return 1000 * cpuSecondsOf(Number(pid));
  } catch {
    // The suite reports that the server has exited.
    process.exit();
  }
}

let isReportDue = false;
process.on("message", () => {
  isReportDue = true;
});
process.on("disconnect", () => process.exit());

let stallMs = 0;
let error: string | undefined;

async function get(): Promise<void> {
  try {
    await client.call("KV/Range", { key: bytes("probe") });
  } catch (cause) {
    const { message } = cause as Error;
    const isLoggedOut = /invalid auth token|user name is empty/.test(message);
    // The login fails if a case has disabled authentication meanwhile. The next get then needs none.
    if (isLoggedOut) await client.logIn().catch(() => {});
    else error ??= message;
  }
}

for (;;) {
  const isLast = isReportDue;
  const startMs = cpuMs();
  await get();
  stallMs = Math.max(stallMs, Math.round(cpuMs() - startMs));
  if (isLast) {
    isReportDue = false;
    process.send!({ stallMs, error } satisfies Stall);
    stallMs = 0;
    error = undefined;
  }
  await delay(5);
}

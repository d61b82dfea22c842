/**
 * The load balancers between clients and members. Both forward TCP, and leave established connections alone.
 */
import { spawn } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { killOnExit } from "../../framework/exec.ts";
import { httpGet } from "../../framework/http.ts";
import { freePort } from "../../framework/ports.ts";

const balancers = {
  /** HAProxy's defaults, with the check of /health that guides for etcd recommend. */
  haproxy: ["balance roundrobin", "option redispatch", "option httpchk GET /health", "default-server check"],
  /** Imitates kube-proxy with the chart's readiness probe: a random ready member, and no second attempt. */
  service: [
    "balance random(1)",
    "retries 0",
    "option httpchk GET /readyz",
    "default-server check inter 5s fall 3 rise 1",
  ],
} as const;

export type Balancer = keyof typeof balancers;

/** Resolves with the balancer's URL once it forwards requests. `cleanup` stops it. */
export async function startBalancer(
  kind: Balancer,
  memberUrls: readonly string[],
  dir: string,
  cleanup: AsyncDisposableStack,
): Promise<string> {
  const port = await freePort();
  const lines = [
    "listen members",
    `bind 127.0.0.1:${port}`,
    "mode tcp",
    "timeout connect 5s",
    "timeout client 1h",
    "timeout server 1h",
    ...balancers[kind],
    ...memberUrls.map((url, at) => `server n${at + 1} ${new URL(url).host}`),
  ];
  const file = join(dir, `${kind}-${port}.cfg`);
  await writeFile(file, `${lines.join("\n")}\n`);

  const child = spawn("haproxy", ["-db", "-n", "500", "-f", file], { stdio: "ignore" });
  killOnExit(child);
  cleanup.defer(() => void child.kill("SIGKILL"));

  await eventually("HAProxy forwards requests", () => httpGet(port, "/version"), { retryOnError: true });
  return `http://127.0.0.1:${port}`;
}

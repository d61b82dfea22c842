/** Releases of the chart on a control plane without nodes, one per namespace. */
import assert from "node:assert/strict";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import type { KubeClient } from "../../compat/kubernetes/kube-client.ts";
import { chartDir, type Helm, type Values } from "./helm.ts";

export interface Context {
  readonly helm: Helm;
  readonly kubeconfig: string;
  readonly client: KubeClient;
}

export const slow = { timeoutMs: 60_000, intervalMs: 200 };

export async function run(
  { helm, kubeconfig }: Context,
  namespace: string,
  args: readonly string[],
  values: Values,
): Promise<string> {
  const where = [`--kubeconfig=${kubeconfig}`, `--namespace=${namespace}`];
  const { status, stdout, stderr } = await helm.run([...args, ...where], values);
  if (status !== 0) throw new Error(stderr);
  // For example "would violate PodSecurity".
  assert.doesNotMatch(stderr, /warning/i);
  return stdout;
}

export const podsOf = async ({ client }: Context, namespace: string): Promise<Map<string, string>> => {
  const { items } = await client.list(`/api/v1/namespaces/${namespace}/pods`);
  return new Map(items.map(({ metadata }) => [metadata.name, String(metadata.uid)]));
};

/** Installs into a namespace that enforces the `restricted` Pod Security Standard. */
export async function installs(context: Context, namespace: string, values: Values): Promise<void> {
  const labels = Object.fromEntries(
    ["enforce", "warn"].map((what) => [`pod-security.kubernetes.io/${what}`, "restricted"]),
  );
  await context.client.create("/api/v1/namespaces", { metadata: { name: namespace, labels } });
  await run(context, namespace, ["install", "etclite", chartDir], values);
  const size = (values["replicas"] as number | undefined) ?? 3;
  const names = Array.from({ length: size }, (_, i) => `etclite-${i}`).join();
  let last = "";
  const podsExist = async (): Promise<boolean> => {
    last = [...(await podsOf(context, namespace)).keys()].toSorted().join();
    return last === names;
  };
  await eventually(`the Pods ${names} exist`, podsExist, slow).catch((error) =>
    assert.fail(`${error}: ${last}`),
  );
}

/** Reports a Pod's readiness, as the kubelet does after its probes. */
export async function setReady(
  { client }: Context,
  namespace: string,
  name: string,
  isReady = true,
): Promise<void> {
  const status = { phase: "Running", conditions: [{ type: "Ready", status: isReady ? "True" : "False" }] };
  await client.patch(`/api/v1/namespaces/${namespace}/pods/${name}/status`, { status });
}

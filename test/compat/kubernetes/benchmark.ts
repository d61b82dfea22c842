/**
 * Benchmarks the API server alternately on etcd and on etclite with the same workload, and reports the best
 * result of each.
 */
import { printTable } from "../../framework/table.ts";
import { type ControlPlanes, stopStore } from "./control-planes.ts";
import type { KubeClient } from "./kube-client.ts";
import { metric } from "./metrics.ts";
import { configMap } from "./objects.ts";

const objects = 2_000;
const concurrency = 20;

/** Results by measurement name, in table order. */
type Measurements = Map<string, number>;

export async function runBenchmark(
  worlds: Readonly<Record<"etcd" | "etclite", ControlPlanes>>,
  rounds: number,
): Promise<void> {
  const best = { etcd: new Map<string, number>(), etclite: new Map<string, number>() };
  for (let round = 0; round < rounds; round++) {
    const order = round % 2 === 0 ? (["etcd", "etclite"] as const) : (["etclite", "etcd"] as const);
    for (const subject of order) {
      const figures = await measure(worlds[subject]);
      for (const [what, value] of figures)
        best[subject].set(what, Math.min(value, best[subject].get(what) ?? value));
    }
  }
  const rows = [...best.etcd].map(([what, etcdValue]) => {
    const etcliteValue = best.etclite.get(what) ?? Number.NaN;
    return [what, etcdValue.toFixed(1), etcliteValue.toFixed(1), (etcliteValue / etcdValue).toFixed(2)];
  });
  printTable(["what", "etcd", "etclite", "etclite / etcd"], rows);
}

async function measure(world: ControlPlanes): Promise<Measurements> {
  const figures: Measurements = new Map();
  const members = await world.startStore();
  const started = performance.now();
  const api = await world.startApi(members, ["--disable-admission-plugins=ServiceAccount"]);
  figures.set("API server startup on an empty store, s", (performance.now() - started) / 1_000);
  const { client } = api;
  await client.create("/api/v1/namespaces", { metadata: { name: "figures" } });
  const timed = async (what: string, body: () => Promise<unknown>): Promise<void> => {
    const started = performance.now();
    await body();
    figures.set(what, performance.now() - started);
  };
  const [maps, pods] = ["configmaps", "pods"].map((name) => `/api/v1/namespaces/figures/${name}`) as [
    string,
    string,
  ];
  const text = "x".repeat(1_000);
  await timed(`${objects} ConfigMaps of 1 kB, concurrency ${concurrency}, ms`, () =>
    inParallel((i) => client.create(maps, configMap(`c${i}`, { text }))),
  );
  await timed(`${objects} Pods, concurrency ${concurrency}, ms`, () =>
    inParallel((i) => client.create(pods, pod(`p${i}`))),
  );
  await timed(`${objects} patches, concurrency ${concurrency}, ms`, () =>
    inParallel((i) => client.patch(`${maps}/c${i}`, { data: { more: "1" } })),
  );
  await timed("100 sequential ConfigMaps, ms", async () => {
    for (let i = 0; i < 100; i++) await client.create(maps, configMap(`s${i}`));
  });
  await timed("list all Pods in one response, ms", () => client.list(pods));
  await timed("list all Pods, 100 per page, ms", () => client.pages(pods, 100));
  await requestTimes(client, figures);
  figures.set("store memory after the workload, MiB", members[0]!.server.residentBytes() / 2 ** 20);
  figures.set("store CPU time, s", members[0]!.server.cpuSeconds());
  await api.stop();
  const again = performance.now();
  const second = await world.startApi(members, [
    "--disable-admission-plugins=ServiceAccount",
    "--watch-cache=false",
  ]);
  figures.set("API server startup on the populated store, s", (performance.now() - again) / 1_000);
  await timed("without a watch cache: list all Pods, ms", () => second.client.list(pods));
  await timed("without a watch cache: 100 per page, ms", () => second.client.pages(pods, 100));
  await second.stop();
  await stopStore(members);
  return figures;
}

/** Records the API server's own latency metrics for its requests to the store. */
async function requestTimes(client: KubeClient, figures: Measurements): Promise<void> {
  const text = await client.text("/metrics");
  for (const operation of ["create", "update", "get"]) {
    const of = (part: string): number => metric(text, `etcd_request_duration_seconds_${part}`, { operation });
    figures.set(`mean ${operation} latency seen by the API server, ms`, (of("sum") / of("count")) * 1_000);
  }
}

async function inParallel(body: (i: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < objects) await body(next++);
  };
  await Promise.all(Array.from({ length: concurrency }, worker));
}

const pod = (name: string): unknown => ({
  metadata: { name, labels: { app: "figures" } },
  spec: {
    containers: [{ name: "main", image: "registry.example/main:1", env: [{ name: "A", value: "b" }] }],
  },
});

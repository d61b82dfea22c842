/**
 * `npm run suite -- metrics`: sends every RPC to etclite and to etcd, one call at a time, and compares how
 * each call changes the values on /metrics.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { fromBinary, fromJson, type JsonObject, toBinary, toJson } from "@bufbuild/protobuf";
import { GrpcClient, type GrpcError } from "../../framework/grpc-client.ts";
import { httpGet } from "../../framework/http.ts";
import { Report } from "../../framework/report.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { tool } from "../../framework/tools.ts";
import { sameIdentityFlags } from "../differential/compared-servers.ts";
import { type Call, calls, services } from "./calls.ts";
import { isCompared, nameOf } from "./compared.ts";

const { options, binary, dir } = setUpSuite(
  "metrics",
  { etcd: { type: "string" } },
  "  --etcd PATH     the etcd to compare with (default: built from test/tools/etcd)",
);

/** Some metrics change after the response was sent. A difference is reported if it persists for this long. */
const convergeMs = 2000;

const receivedBytes = "etcd_network_client_grpc_received_bytes_total";
const sentBytes = "etcd_network_client_grpc_sent_bytes_total";

class Server {
  readonly process: ServerProcess;
  readonly #client: GrpcClient;
  readonly #responses: Record<string, JsonObject> = {};
  /** The size of all messages so far, by the series that counts them. */
  readonly #payload = { [receivedBytes]: 0, [sentBytes]: 0 };
  #before = new Map<string, number>();

  constructor(process: ServerProcess) {
    this.process = process;
    this.#client = new GrpcClient(process.url);
  }

  /** Records the current values, makes the call, and resolves to its gRPC status code. */
  async call({ method, request = {}, cancelAfter }: Call): Promise<number> {
    this.#before = await this.#scrape();
    const token = this.#responses["Authenticate"]?.["token"] as string | undefined;
    let received = 0;
    const onMessage = (bytes: Uint8Array) => {
      this.#payload[sentBytes] += bytes.length;
      this.#responses[method.name] = toJson(method.output, fromBinary(method.output, bytes)) as JsonObject;
      if (++received === cancelAfter) call.cancel();
    };
    const call = this.#client.call(
      `/${method.parent.typeName}/${method.name}`,
      onMessage,
      token ? { token } : {},
    );
    const json = typeof request === "function" ? request(this.#responses) : request;
    const message = toBinary(method.input, fromJson(method.input, json));
    this.#payload[receivedBytes] += message.length;
    call.send(message);
    if (cancelAfter === undefined || method.methodKind !== "bidi_streaming") call.end();
    return call.ended.then(
      () => 0,
      (error: GrpcError) => error.code,
    );
  }

  /** The change of each series since the start of the last call. */
  async changes(): Promise<Map<string, number>> {
    const now = await this.#scrape();
    const all = new Set([...this.#before.keys(), ...now.keys()]);
    return new Map(
      [...all].map((series) => [series, (now.get(series) ?? 0) - (this.#before.get(series) ?? 0)]),
    );
  }

  /**
   * The ID of an added member depends on the time, and the size of a hash or an ID on its value. So labels
   * name that member "added", and the byte counters are reduced by the size of the messages that the client
   * saw.
   */
  async #scrape(): Promise<Map<string, number>> {
    const { body } = await httpGet(this.process.clientPort, "/metrics");
    const added = (this.#responses["MemberAdd"]?.["member"] as JsonObject | undefined)?.["ID"] as string;
    const text = added ? body.replaceAll(`"${BigInt(added).toString(16)}"`, '"added"') : body;
    const samples = [...text.matchAll(/^(\w.*) (\S+)$/gm)];
    const values = new Map(samples.map(([, series = "", value]) => [series, Number(value)]));
    for (const [series, bytes] of Object.entries(this.#payload))
      values.set(series, values.get(series)! - bytes);
    return values;
  }
}

async function start(name: string, binary: string): Promise<Server> {
  const flags = ["--metrics=extensive", "--bcrypt-cost=4", "--strict-reconfig-check=false"];
  const process = await ServerProcess.ready({
    binary,
    dir: join(dir, name),
    flags: [...sameIdentityFlags, ...flags],
  });
  while ((await httpGet(process.clientPort, "/version")).body.match(/not_decided|unknown/)) await delay(50);
  return new Server(process);
}

async function differences(call: Call): Promise<string[]> {
  const [actual, expected] = await Promise.all([etclite.changes(), etcd.changes()]);
  const differs = (series: string) => {
    const difference = (actual.get(series) ?? 0) - (expected.get(series) ?? 0);
    // This is a Unix time in seconds, which the two servers cannot read at the same instant.
    return series.endsWith("_compaction_last") ? !(Math.abs(difference) <= 1) : difference !== 0;
  };
  return [...new Set([...actual.keys(), ...expected.keys()])]
    .filter((series) => isCompared(series, call) && differs(series))
    .map((series) => `${series}: etcd ${expected.get(series) ?? 0}, etclite ${actual.get(series) ?? 0}`);
}

const etclite = await start("etclite", binary);
const etcd = await start("etcd", options.etcd ?? (await tool("etcd")));
const report = new Report({ prefix: "metrics" });

await report.check("every RPC is called", () => {
  const missing = services
    .flatMap(({ methods }) => methods)
    .filter((method) => !calls.some((call) => call.method === method));
  assert.deepEqual(missing.map(String), []);
});
for (const call of calls) {
  await report.check(nameOf(call), async () => {
    const [actual, expected] = await Promise.all([etclite.call(call), etcd.call(call)]);
    assert.equal(actual, expected, "gRPC status code");
    const deadlineMs = performance.now() + convergeMs;
    let found = await differences(call);
    while (found.length > 0 && performance.now() < deadlineMs)
      found = await delay(50).then(() => differences(call));
    assert.ok(found.length === 0, found.join("\n"));
  });
}
await Promise.all([etclite.process.stop(), etcd.process.stop()]);
report.finish();
process.exit();

/**
 * `npm run suite -- gateway`: sends the same requests to the JSON gateways of etclite and etcd and compares
 * the status, content type and body. Ignores values that differ between any two clusters (IDs, ports, sizes)
 * and whitespace between tokens, which etcd varies with the hash of its executable. Errors about malformed
 * JSON must have the same status and code.
 */
import { join } from "node:path";
import { Random, seedFrom } from "../../framework/random.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { tool } from "../../framework/tools.ts";
import { type Case, cases, laterCases } from "./cases.ts";
import { randomCases } from "./random-cases.ts";

const { options, binary, dir } = setUpSuite(
  "gateway",
  { etcd: { type: "string" }, seed: { type: "string" }, random: { type: "string", default: "2000" } },
  `  --etcd PATH     the etcd to compare with (default: built from test/tools/etcd)
  --random N      number of additional random requests (default: 2000)
  --seed N        seed for the random requests`,
);

interface GatewayResponse {
  readonly status: number;
  readonly type: string;
  readonly body: string;
}

async function send(server: ServerProcess, testCase: Case): Promise<GatewayResponse> {
  const controller = new AbortController();
  const timer = setTimeout(() => controller.abort(), 10_000);
  const method = testCase.method ?? "POST";
  const response = await fetch(server.url + testCase.path, {
    method,
    headers: { "Content-Type": "application/json", ...testCase.headers },
    ...(method === "GET" ? {} : { body: testCase.body }),
    signal: controller.signal,
  });
  let body = "";
  if (testCase.lines === undefined) body = await response.text();
  else {
    const decoder = new TextDecoder();
    for await (const chunk of response.body!) {
      body += decoder.decode(chunk as Uint8Array, { stream: true });
      if (body.split("\n").length > testCase.lines) break;
    }
    controller.abort();
  }
  clearTimeout(timer);
  if (testCase.anyOrder) body = body.split("\n").sort().join("\n");
  if (testCase.mayBeMalformed && !body.includes("etcdserver:"))
    body = body.replace(/"message":\s*".*"/, '"message":"malformed"');
  return { status: response.status, type: response.headers.get("content-type") ?? "", body };
}

/** Formats a response without the values that differ between any two clusters. */
export function normalized({ status, type, body }: GatewayResponse, server: ServerProcess): string {
  const plain = body
    .replaceAll("\u00a0", " ")
    .replaceAll(/("(?:[^"\\]|\\.)*")|[ ]+/g, (match, text?: string) => text ?? (match === "" ? "" : ""))
    .replaceAll(/"(cluster_id|member_id|leader|ID|memberID)":"\d{17,20}"/g, '"$1":"id"')
    .replaceAll(/"(raft_term|raftTerm)":"\d+"/g, '"$1":"term"')
    .replaceAll(String(server.clientPort), "PORT")
    .replaceAll(String(server.peerPort), "PEERPORT");
  return `${status} ${type} ${plain}`;
}

const seed = seedFrom(options.seed);
const etclite = await ServerProcess.ready({
  binary,
  dir: join(dir, "etclite"),
});
const etcd = await ServerProcess.ready({
  binary: options.etcd ?? (await tool("etcd")),
  dir: join(dir, "etcd"),
});

/**
 * On a busy host, etcd sometimes omits a line of a stream with several requests. A stream changes nothing.
 */
async function sendToEtcd(testCase: Case): Promise<GatewayResponse> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await send(etcd, testCase);
    } catch (error) {
      if (testCase.lines === undefined || attempt === 3) throw error;
    }
  }
}

let different = 0;
let requestCount = 0;
const random = randomCases(new Random(seed), Number(options.random));
for (const testCase of [...cases, ...random, ...laterCases]) {
  const [actual, expected] = (await Promise.all(
    [etclite, etcd].map(async (server) =>
      (server === etcd ? sendToEtcd(testCase) : send(server, testCase)).then(
        (response) => normalized(response, server),
        (error: unknown) => `no response: ${error}`,
      ),
    ),
  )) as [string, string];
  requestCount++;
  if (actual === expected) continue;
  different++;
  console.log(`${testCase.method ?? "POST"} ${testCase.path} ${testCase.body.slice(0, 300)}`);
  console.log(`  etcd:    ${expected.slice(0, 600)}`);
  console.log(`  etclite: ${actual.slice(0, 600)}`);
}
await Promise.all([etclite.stop(), etcd.stop()]);
console.log(`${requestCount} requests, ${different} responses differ (seed ${seed})`);
process.exitCode = different === 0 ? 0 : 1;

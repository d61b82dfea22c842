/** Starts both proxies from their command lines. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { type CommandOutput, runCommand } from "../../../src/cmd/flags/command.ts";
import { runGrpcProxy } from "../../../src/cmd/grpc-proxy.ts";
import { gatewayCommands } from "../../../src/cmd/proxy/tcp/gateway.ts";
import { Etcd } from "../../../src/embed/index.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { nameResolver } from "../../../src/runtime/dns/lookup-host.ts";
import { httpGet } from "../../framework/http.ts";
import { freePort } from "../../framework/ports.ts";
import { overflowsIn } from "../../framework/timer-overflows.ts";
import { trackSignalHandlers } from "./interrupt.ts";

type StartProxy = (args: string[], output: CommandOutput) => Promise<number>;

const runGateway: StartProxy = (args, output) =>
  runCommand(gatewayCommands, ["gateway", ...args], output, { helpFooter: "" });

/** Writes a key through the proxy, calls `inspect`, and expects a clean exit on an interrupt. */
async function checkProxy(start: StartProxy, inspect?: (port: number) => Promise<void>): Promise<void> {
  await using etcd = await Etcd.start({ memory: true });
  using handlers = trackSignalHandlers();
  const port = await freePort();
  const address = `127.0.0.1:${port}`;
  const exited = start(["start", `--endpoints=${etcd.endpoint}`, `--listen-addr=${address}`], {
    out() {},
    err() {},
  });

  try {
    await eventually("the proxy has started", handlers.isHandled, { timeoutMs: 60_000, intervalMs: 5 });
    const { out, err } = await ctl([
      "--endpoints",
      address,
      "--command-timeout=1m",
      "--dial-timeout=1m",
      "put",
      "k",
      "v",
    ]);
    assert.equal(out, "OK\n", err);
    assert.equal((await etcd.client.kv.get("k"))?.value, "v");
    await inspect?.(port);
  } finally {
    handlers.interrupt();
  }
  assert.equal(await exited, 0);
}

it("the gateway forwards a write, and exits on an interrupt", () => checkProxy(runGateway));

it("the gRPC proxy forwards a write, exports the metrics of its process, and exits on an interrupt", () =>
  checkProxy(runGrpcProxy, async (port) => {
    const { body } = await httpGet(port, "/metrics", 60_000);
    assert.match(body, /^process_resident_memory_bytes \d/m);
  }));

it("both proxies accept durations beyond the limit of setTimeout", async () => {
  const withFlags = (start: StartProxy, names: readonly string[]): StartProxy => {
    const flags = names.map((name) => `--${name}=2000h`);
    return (args, output) => start([...args, ...flags], output);
  };
  const grpcDurations = [
    "endpoints-auto-sync-interval",
    "dial-keepalive-time",
    "dial-keepalive-timeout",
    "grpc-keepalive-min-time",
    "grpc-keepalive-interval",
    "grpc-keepalive-timeout",
  ];

  assert.deepEqual(await overflowsIn(() => checkProxy(withFlags(runGateway, ["retry-delay"]))), []);
  assert.deepEqual(await overflowsIn(() => checkProxy(withFlags(runGrpcProxy, grpcDurations))), []);
});

it("the gateway does not use discovered servers without TLS", async () => {
  const { servicesOf } = nameResolver;
  const plaintext = [{ target: "a.example.test", port: 2379 }];
  nameResolver.servicesOf = async (name) => (name.startsWith("_etcd-client._tcp.") ? plaintext : []);

  let printed = "";
  const write = (text: string) => {
    printed += text;
  };
  try {
    const status = await runGateway(["start", "--discovery-srv=example.test"], { out: write, err: write });
    assert.deepEqual([status, printed], [1, "no TLS endpoints found in example.test\n"]);
  } finally {
    nameResolver.servicesOf = servicesOf;
  }
});

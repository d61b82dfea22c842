/** Checks the logs of the API server and the store for unexpected warnings. */
import assert from "node:assert/strict";
import type { Context } from "./objects.ts";

/** Messages that are expected with any store, each with its cause. */
const expectedApiServerLines = [
  // The API server closes its probe clients.
  /operation was canceled|context canceled|use of closed network connection/,
  /Skipping API \S+ because it has no resources/,
  /required revision has been compacted/, // provoked by the checks
];
const expectedStoreLines = [
  /simple token is not cryptographically signed/,
  /--initial-cluster has no effect: --shared-log/, // the suite passes kubeadm's flags in every mode
  /Running http and grpc server on single port/, // logged by etcd about its own configuration
  /rejected connection on client endpoint/, // the API server disconnected during the handshake
  // Overloaded host.
  /"msg":"request stats"|took too long|slow fdatasync|waiting for ReadIndex|leader failed to send out heartbeat/,
];

const without = (lines: readonly string[], known: readonly RegExp[]): string[] =>
  lines.filter((line) => !known.some((pattern) => pattern.test(line)));

export async function logChecks({ api, members, report }: Context): Promise<void> {
  await report.check("the API server logs no unexpected storage errors", () => {
    const bad = api.process
      .log()
      .split("\n")
      .filter((line) => /^[WEF]\d{4} /.test(line));
    const aboutStore = bad.filter((line) =>
      /etcd|storage|compact|watch|grpc|transport:|rpc error/i.test(line),
    );
    assert.deepEqual(without(aboutStore, expectedApiServerLines), []);
  });
  await report.check("the store logs no unexpected warnings or errors", () => {
    const lines = members.flatMap(({ server }) => {
      const all = server.log().trim().split("\n");
      // Dials fail or are repeated while the other member of a pair is still starting.
      const readyAt = all.findIndex((line) => line.includes("ready to serve client requests"));
      return all.filter((line, at) => at > readyAt || !line.includes('"caller":"peer"'));
    });
    const warnings = lines.filter((line) => /"level":"(warn|error|fatal|panic)"/.test(line));
    assert.deepEqual(without(warnings, expectedStoreLines), []);
  });
}

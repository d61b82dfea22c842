#!/usr/bin/env bash
# Docker Swarm names each service STACK_SERVICE, so the members of an etcd stack have host names with an underscore. Go resolves
# them, and so does `Resolver` of node:dns on Node. On Deno, the same `Resolver` fails with the code UNKNOWN, without sending a
# query. A leading underscore, as in the name of an SRV record, is accepted.
#
# Requires npm. Observed on 2026-12-30 with Deno 2.9.6 and Node 24.21.0 on Linux:
#   node: stack-etcd1 10.0.0.1, _etcd1 10.0.0.1, stack_etcd1 10.0.0.1; 3 queries
#   deno: stack-etcd1 10.0.0.1, _etcd1 10.0.0.1, stack_etcd1 UNKNOWN; 2 queries
set -euo pipefail
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"
echo '{"allowScripts": {"deno": true, "node": true}}' >package.json
npm install --silent --no-fund --no-audit deno@2.9.6 node@24.21.0 dns-packet@5.6.1 >/dev/null

cat >resolve.mjs <<'JS'
import { createSocket } from "node:dgram";
import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import packet from "dns-packet";

let queries = 0;
const server = createSocket("udp4").on("message", (bytes, from) => {
  queries++;
  const { id, questions } = packet.decode(bytes);
  const answers = [{ type: "A", name: questions[0].name, ttl: 60, data: "10.0.0.1" }];
  const flags = packet.AUTHORITATIVE_ANSWER;
  server.send(packet.encode({ type: "response", id, flags, questions, answers }), from.port, from.address);
});
await once(server.bind(0, "127.0.0.1"), "listening");

const resolver = new Resolver();
resolver.setServers([`127.0.0.1:${server.address().port}`]);
const results = [];
for (const name of ["stack-etcd1", "_etcd1", "stack_etcd1"]) {
  results.push(`${name} ${await resolver.resolve4(`${name}.`).catch((error) => error.code)}`);
}
console.log(`${results.join(", ")}; ${queries} queries`);
server.close();
JS
seen="node: $(node_modules/.bin/node resolve.mjs)
deno: $(node_modules/.bin/deno run -A resolve.mjs)"
echo "$seen"
[ "$seen" = "node: stack-etcd1 10.0.0.1, _etcd1 10.0.0.1, stack_etcd1 10.0.0.1; 3 queries
deno: stack-etcd1 10.0.0.1, _etcd1 10.0.0.1, stack_etcd1 UNKNOWN; 2 queries" ]

/** Runs the client contract in-process. `npm run suite -- typed-client` runs it over the network. */
import { it } from "node:test";
import { Etcd } from "../../../src/library/index.ts";
import { contract } from "./contract.ts";

for (const [name, run] of Object.entries(contract)) {
  it(`the embedded client ${name}`, { timeout: 60_000 }, async () => {
    await using etcd = await Etcd.start({ memory: true });
    await run(etcd.client.namespace("app/"));
  });
}

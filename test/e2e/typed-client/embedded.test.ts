/** Runs the client contract in-process. `npm run suite -- typed-client` runs it over the network. */
import { after, before, describe, it } from "node:test";
import { Etcd } from "../../../src/embed/index.ts";
import { contract } from "./contract.ts";

describe("the embedded client", () => {
  let etcd: Etcd;
  before(async () => {
    etcd = await Etcd.start({ memory: true });
  });
  after(() => etcd?.close());

  for (const [name, run] of Object.entries(contract)) {
    it(name, { timeout: 60_000 }, () => run(etcd.client.namespace(`${name}/`)));
  }
});

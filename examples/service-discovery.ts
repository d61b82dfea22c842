/** Registers this instance, and tracks the live ones. See README.md for how to run it. */
import { connect } from "etclite/client";

const id = crypto.randomUUID().slice(0, 8);
const web = (await connect()).namespace("examples/services/web/");

await web.register(id, `http://${id}.example`, { ttlSeconds: 5 });
for await (const instances of await web.view("")) {
  console.log(`live instances: ${instances.map(({ value }) => value).join(", ")}`);
}

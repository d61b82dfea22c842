/**
 * An application that embeds the store, and runs the load until SIGTERM. It uses only the package's public
 * API. Its argument is the JSON of `ApplicationOptions`, and each line of its output that of a `Report`.
 */
import { createRequire } from "node:module";
import { join } from "node:path";
import type { EtcdOptions, User } from "../../../src/embed/index.ts";
import type { Observation, Revisions } from "../../framework/ledger.ts";
import { type LoadOptions, readStored, runLoad } from "./load.ts";

export interface ApplicationOptions extends Pick<LoadOptions, "name" | "watchFrom"> {
  /** The directory of a project that has the package installed. */
  readonly project: string;
  readonly settings: EtcdOptions;
  readonly user: User;
}

/** The first report has the keys that the store had at its start. */
export type Report = { readonly stored: Revisions } | Observation;

const { project, settings, user, name, watchFrom }: ApplicationOptions = JSON.parse(process.argv[2]!);
const { Etcd }: typeof import("../../../src/embed/index.ts") = createRequire(join(project, "app.js"))(
  "etclite",
);

const report = (what: Report): void => console.log(JSON.stringify(what));
const loading = new AbortController();
process.once("SIGTERM", () => loading.abort());

const etcd = await Etcd.start(settings);
const client = etcd.clientAs(user);
report({ stored: await readStored(client) });
await runLoad(client, { name, watchFrom, observe: report, signal: loading.signal });
await etcd.close();

/** `npm run suite -- provisioning`: runs the tests of the commands that etclite adds against etcd itself. */
import { binary } from "../../framework/suite-environment.ts";
import { tool } from "../../framework/tools.ts";

process.env["ETCLITE_PROGRAM"] = binary;
process.env["ETCD_PROGRAM"] = await tool("etcd");

await import("../../integration/provisioning/accounts.test.ts");
await import("../../integration/provisioning/browse.test.ts");
await import("../../integration/provisioning/faults.test.ts");
await import("../../integration/provisioning/keys.test.ts");
await import("./other-servers.ts");

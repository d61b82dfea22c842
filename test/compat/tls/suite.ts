/**
 * `npm run suite -- tls`: tests the compiled binary's TLS with etcdctl and in mixed clusters with etcd. The
 * first run needs Go to build etcd.
 */
import { describe } from "node:test";
import { binary, dir } from "../../framework/suite-environment.ts";
import { certificateChecks } from "./certificates.ts";
import { clientChecks } from "./clients.ts";
import { memberChecks } from "./members.ts";
import { TlsServers } from "./tls-servers.ts";

const world = await TlsServers.create(dir, binary);

describe("certificates", () => certificateChecks(world));
describe("clients", () => clientChecks(world));
describe("members", () => memberChecks(world));

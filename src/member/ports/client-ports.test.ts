import assert from "node:assert/strict";
import { it } from "node:test";
import { httpGet } from "../../../test/framework/http.ts";
import { despiteErrors, eventually } from "../../lib/testing/eventually.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { TestServer } from "../../transport/testing/test-server.ts";
import { ClientPorts } from "./client-ports.ts";

it("reopens the port that the system had chosen, unless it has been stopped", async () => {
  const test = await TestServer.start({ fetch: () => new Response("ok") });
  const groups = [{ server: test.server, urls: ["http://127.0.0.1:0"], what: "client" }];
  const ports = new ClientPorts({ groups, settings: {}, logger: silentLogger });
  await ports.open();
  const port = ports.numbers[0]!;

  ports.setAbsence("disk-full");
  await eventually("it has closed", () => !ports.isOpen, despiteErrors);
  await assert.rejects(httpGet(port, "/"));

  ports.setAbsence(undefined);
  await eventually("it serves again", async () => (await httpGet(port, "/")).status === 200, despiteErrors);

  ports.setAbsence("disk-full");
  await eventually("it has closed again", () => !ports.isOpen, despiteErrors);
  ports.setAbsence(undefined);
  await ports.stop(0);
  assert.equal(ports.isOpen, false);
  await test.stop();
});

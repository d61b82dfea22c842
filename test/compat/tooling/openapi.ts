/** The served OpenAPI document is valid, and real requests and responses on every path conform to it. */
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { gatewayPaths } from "../../../src/api/http/json/paths.ts";
import { toolsDir } from "../../framework/paths.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { prepareOnce } from "../../framework/tools.ts";
import { npmProject, type ToolingSuite } from "./tools.ts";

const validators = ["@seriousme/openapi-schema-validator@2.11.0", "ajv@8.20.0"];

// biome-ignore lint/suspicious/noExplicitAny: the document and the responses are what is being validated.
type Json = any;
/**
 * Calls `/v3/PATH`, validates the exchange and returns the last message. Reads `lines` lines of an endless
 * stream.
 */
type Call = (path: string, request?: object, expected?: { status?: number; lines?: number }) => Promise<Json>;

export async function checkOpenApi({ binary, dir, report }: ToolingSuite): Promise<void> {
  const tools = join(toolsDir, "openapi-validator-2.11.0");
  await prepareOnce("the OpenAPI validator", tools, () => npmProject(tools, validators));
  const load = (name: string) =>
    import(pathToFileURL(createRequire(join(tools, "index.js")).resolve(name)).href);
  const server = await ServerProcess.ready({ binary, dir: join(dir, "openapi") });
  const text = await (await fetch(`${server.url}/openapi.json`)).text();

  await report.check("the document is valid OpenAPI 3.1 and describes every path", async () => {
    const { Validator } = await load("@seriousme/openapi-schema-validator");
    assert.deepEqual(await new Validator().validate(JSON.parse(text)), { valid: true });
    const { paths } = JSON.parse(text);
    assert.deepEqual(Object.keys(paths), Object.keys(gatewayPaths));
    for (const path in paths) assert.ok(paths[path].post.description, `${path} has no description`);
  });

  await report.check("requests, responses, streams and errors conform to the document", async () => {
    // The gateway ignores unknown fields, but here they would mean that the document is incomplete.
    const document = JSON.parse(text, (_, value) =>
      value?.type === "object" ? { ...value, additionalProperties: false } : value,
    );
    const ajv = new (await load("ajv/dist/2020.js")).Ajv2020({ strict: false, validateFormats: false });
    ajv.addSchema(document, "api");
    const validate = (pointer: string, value: unknown) => {
      const $ref = `api${pointer}/content/application~1json/schema`;
      assert.ok(ajv.validate({ $ref }, value), `${pointer}: ${ajv.errorsText()} in ${JSON.stringify(value)}`);
    };
    const called = new Set<string>();
    const headers: Record<string, string> = {};
    await callEveryPath(headers, async (name, request = {}, { status = 200, lines } = {}) => {
      const path = `/v3/${name}`;
      const operation = `#/paths/${path.replaceAll("/", "~1")}/post`;
      called.add(path);
      validate(`${operation}/requestBody`, request);
      const response = await fetch(server.url + path, {
        method: "POST",
        headers,
        body: JSON.stringify(request),
      });
      const messages = await readLines(response, lines);
      assert.equal(response.status, status, `${path}: ${JSON.stringify(messages)}`);
      const described =
        status === 200 ? `${operation}/responses/200` : document.paths[path].post.responses.default.$ref;
      for (const message of messages) validate(described, message);
      return messages.at(-1) ?? assert.fail(`${path}: the response is empty`);
    });
    assert.deepEqual(called, new Set(Object.keys(document.paths)));
  });
  await server.stop();
}

async function readLines(response: Response, count = Number.POSITIVE_INFINITY): Promise<unknown[]> {
  let text = "";
  for await (const chunk of response.body!) {
    text += Buffer.from(chunk).toString();
    if (text.split("\n").length > count) break;
  }
  return text
    .trim()
    .split("\n")
    .slice(0, count)
    .map((line) => JSON.parse(line));
}

async function callEveryPath(headers: Record<string, string>, call: Call): Promise<void> {
  const key = btoa("key");
  const { ID } = await call("lease/grant", { TTL: "600" });
  await call("kv/put", { key, value: btoa("\xff\x00"), lease: ID });
  await call("kv/put", { key, value: key, prev_kv: true, ignore_lease: true });
  await call("kv/put", {}, { status: 400 });
  await call("kv/range", { key, sort_order: "DESCEND", limit: "1" });
  await call("kv/rangestream", { key });
  await call("kv/rangestream", { key, revision: "1000" }, { status: 400 });
  const nested = { request_txn: { success: [{ request_range: { key } }] } };
  await call("kv/txn", { compare: [{ key, target: "VERSION", version: "2" }], success: [nested] });
  await call("lease/keepalive", { ID }, { lines: 1 });
  for (const prefix of ["lease", "kv/lease"]) {
    await call(`${prefix}/timetolive`, { ID, keys: true });
    await call(`${prefix}/timetolive`, { ID: "-5" });
    await call(`${prefix}/leases`);
    await call(`${prefix}/revoke`, { ID: (await call("lease/grant", { TTL: "600" })).ID });
  }
  await call("kv/deleterange", { key, prev_kv: true });
  await call("watch", { create_request: { key, start_revision: "1", prev_kv: true } }, { lines: 2 });
  await call("kv/compaction", { revision: "3" });

  await call("lock/unlock", { key: (await call("lock/lock", { name: key, lease: ID })).key });
  const { leader } = await call("election/campaign", { name: key, lease: ID, value: key });
  await call("election/proclaim", { leader, value: btoa("new") });
  await call("election/leader", { name: key });
  await call("election/observe", { name: key }, { lines: 1 });
  await call("election/resign", { leader });

  const { member } = await call("cluster/member/add", { peerURLs: ["http://127.0.0.1:1"], isLearner: true });
  await call("cluster/member/update", { ID: member.ID, peerURLs: ["http://127.0.0.1:2"] });
  await call("cluster/member/promote", { ID: "1" }, { status: 404 });
  await call("cluster/member/list");
  await call("cluster/member/remove", { ID: member.ID });
  const { leader: memberID } = await call("maintenance/status");
  for (const action of ["ACTIVATE", "DEACTIVATE"])
    await call("maintenance/alarm", { action, memberID, alarm: "NOSPACE" });
  for (const name of ["defragment", "hash", "hashkv", "snapshot"]) await call(`maintenance/${name}`);
  await call("maintenance/transfer-leadership", { targetID: memberID });
  await call("maintenance/downgrade", { action: "VALIDATE", version: "3.6" });

  for (const name of ["root", "other"]) {
    await call("auth/user/add", { name, password: "old" });
    await call("auth/role/add", { name });
    await call("auth/user/grant", { user: name, role: name });
  }
  await call("auth/user/changepw", { name: "root", password: "new" });
  await call("auth/role/grant", { name: "other", perm: { permType: "READWRITE", key } });
  await call("auth/role/get", { role: "other" });
  await call("auth/user/get", { name: "other" });
  await call("auth/role/revoke", { role: "other", key });
  await call("auth/user/revoke", { name: "other", role: "other" });
  await call("auth/role/delete", { role: "other" });
  await call("auth/user/delete", { name: "other" });
  await call("auth/enable");
  headers["Authorization"] = "invalid";
  await call("kv/range", { key }, { status: 401 });
  headers["Authorization"] = (await call("auth/authenticate", { name: "root", password: "new" })).token;
  for (const name of ["user/list", "role/list", "status", "disable"]) await call(`auth/${name}`);
}

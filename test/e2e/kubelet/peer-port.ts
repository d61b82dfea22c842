/** Checks that a client that is not a member cannot use the peer port of a release with default values. */
import assert from "node:assert/strict";
import { get as httpGet } from "node:http";
import { get as httpsGet, type RequestOptions } from "node:https";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";
import type { Release } from "./release.ts";

/** Resolves to the response body, or to `rejected` if there is no response with status 200. */
function request(get: typeof httpsGet, options: RequestOptions): Promise<string> {
  return new Promise((resolve) => {
    get({ ...options, agent: false, rejectUnauthorized: false }, async (response) => {
      const body = Buffer.concat(await response.toArray()).toString();
      resolve(response.statusCode === 200 ? body : "rejected");
    }).on("error", () => resolve("rejected"));
  });
}

/** No NetworkPolicy is enforced here, so TLS alone has to reject the clients. */
export async function assertOnlyMembersReachPeerPort(release: Release): Promise<void> {
  const { data } = await release.get("secret/etclite-members-generated-tls");
  const member = { cert: atob(data["tls.crt"]), key: atob(data["tls.key"]) };
  const service = `etclite-members.${release.namespace}.svc`;
  const dns = [`*.${service}`, `peer.identity.${service}`];
  const { cert, key } = await (await TestCa.create()).issue({ commonName: "etclite peer", dns });

  const pods = await release.pods();
  assert.equal(pods.length, 3);
  for (const { name, address: host } of pods) {
    const target = { host, port: 2380, path: "/members" };
    assert.match(await request(httpsGet, { ...target, ...member }), new RegExp(name), "the peer certificate");
    assert.equal(await request(httpGet, target), "rejected", "plain HTTP");
    assert.equal(await request(httpsGet, target), "rejected", "no certificate");
    assert.equal(await request(httpsGet, { ...target, cert, key }), "rejected", "another CA");
    assert.equal(await request(httpGet, { ...target, port: 2381 }), "rejected", "the metrics port");
  }
}

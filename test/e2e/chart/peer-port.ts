/** Checks that a Pod outside the cluster cannot use the peer port of a release with default values. */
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
  const secret = release.secrets["etclite-members-generated-tls"]!;
  const member = { cert: secret["tls.crt"]!, key: secret["tls.key"]! };
  const dns = ["*.etclite-members.default.svc", "peer.identity.etclite-members.default.svc"];
  const { cert, key } = await (await TestCa.create()).issue({ commonName: "etclite peer", dns });
  for (const { address: host } of release.pods.values()) {
    const target = { host, port: 2380, path: "/members" };
    assert.match(await request(httpsGet, { ...target, ...member }), /etclite-2/, "the peer certificate");
    assert.equal(await request(httpGet, target), "rejected", "plain HTTP");
    assert.equal(await request(httpsGet, target), "rejected", "no certificate");
    assert.equal(await request(httpsGet, { ...target, cert, key }), "rejected", "another CA");
    assert.equal(await request(httpGet, { ...target, port: 2381 }), "rejected", "the metrics port");
  }
}

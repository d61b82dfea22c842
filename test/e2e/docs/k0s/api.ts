/** Calls one controller's API server as an administrator. kubectl would distort the measured times. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { request } from "node:https";
import { text } from "node:stream/consumers";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import type { Host } from "../../../framework/hosts/host.ts";

/** Options for `eventually`. A controller can take minutes to start on a busy host. */
export const slowRetries = { retryOnError: true, intervalMs: 500, timeoutMs: 300_000 } as const;

const configMaps = "/api/v1/namespaces/default/configmaps";

export interface Metadata {
  readonly name: string;
  readonly uid: string;
  readonly resourceVersion: string;
}

/**
 * Sends a GET request, or a POST request if there is a `body`, and returns the response's body.
 * @throws Error unless the request succeeds within 10 s.
 */
export function call(host: Host, path: string, body?: object): Promise<string> {
  const [ca, cert, key] = ["ca.crt", "admin.crt", "admin.key"].map((name) =>
    readFileSync(host.path(`/var/lib/k0s/pki/${name}`)),
  );
  const method = body === undefined ? "GET" : "POST";
  const headers = { "content-type": "application/json" };
  const options = { ca, cert, key, method, headers, agent: false, signal: AbortSignal.timeout(10_000) };

  return new Promise((resolve, reject) => {
    const sent = request(`https://${host.address}:6443${path}`, options, (response) => {
      const { statusCode = 0 } = response;
      const settle = (content: string) =>
        statusCode < 300 ? resolve(content) : reject(new Error(`${path}: ${statusCode} ${content}`));
      text(response).then(settle, reject);
    });
    sent.on("error", reject);
    sent.end(body === undefined ? undefined : JSON.stringify(body));
  });
}

export const get = async <T>(host: Host, path: string): Promise<T> => JSON.parse(await call(host, path));

export async function ready(host: Host): Promise<void> {
  await eventually(`${host.name} is ready`, () => call(host, "/readyz"), slowRetries);
}

/** Creates a ConfigMap with a new name, in one attempt. */
export async function write(host: Host): Promise<Metadata> {
  const created = await call(host, configMaps, { metadata: { name: `test-${randomUUID()}` } });
  const { name, uid, resourceVersion } = JSON.parse(created).metadata as Metadata;
  return { name, uid, resourceVersion };
}

/** Like `write`, but retries as a client of Kubernetes would. */
export const writeEventually = (host: Host): Promise<Metadata> =>
  eventually(`${host.name} accepts a write`, () => write(host), slowRetries);

/** Asserts that the controller serves all `written` objects, with their UID and resource version. */
export async function assertHas(host: Host, written: readonly Metadata[]): Promise<void> {
  assert.ok(written.length > 0);
  const list = () => get<{ items: { metadata: Metadata }[] }>(host, configMaps);
  const { items } = await eventually(`${host.name} lists the objects`, list, slowRetries);

  const identify = ({ name, uid, resourceVersion }: Metadata) => `${name} ${uid} ${resourceVersion}`;
  const stored = new Set(items.map(({ metadata }) => identify(metadata)));
  const missing = written.map(identify).filter((object) => !stored.has(object));
  assert.deepEqual(missing, [], `${host.name} lacks objects`);
}

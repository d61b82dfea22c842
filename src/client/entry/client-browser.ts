/** Exports of "etclite/client" in browsers. The types and documentation are those of client.ts. */
import "../web/async-dispose.ts";
import { restoreNames } from "../api/class-names.ts";
import {
  type ConnectOptions,
  connectOptionsOf,
  endpointUrl,
  openClient,
  splitEndpoints,
} from "../api/connect.ts";
import type { EtcdClient } from "../api/etcd-client.ts";
import * as api from "../api/exports.ts";
import { WebChannel } from "../web/web-channel.ts";

export * from "../api/exports.ts";

restoreNames(api);

export async function connect(target: ConnectOptions | string | readonly string[] = {}): Promise<EtcdClient> {
  const options = connectOptionsOf(target);
  if (options.tls !== undefined) {
    throw new TypeError("options.tls is not available in a browser; expected https:// endpoints instead");
  }
  if (options.autoSyncIntervalMs !== undefined)
    throw new TypeError("options.autoSyncIntervalMs is not available in a browser");
  const { location } = globalThis as { location?: { origin: string; protocol: string } };
  const scheme = location?.protocol === "https:" ? "https:" : "http:";
  const urls = splitEndpoints(options.endpoints ?? location?.origin ?? "").map((endpoint) => {
    const { origin, pathname } = endpointUrl(endpoint, scheme);
    return origin + pathname.replace(/\/$/, "");
  });
  // A page gets the same error for each of these causes.
  const expected =
    "a running server that offers gRPC-web, such as etclite, has a certificate that the browser trusts if it " +
    "uses TLS, and allows this page's origin (--cors); the browser's console shows which is missing";
  return openClient(
    (onChange) => new WebChannel(urls, onChange),
    options,
    () => expected,
  );
}

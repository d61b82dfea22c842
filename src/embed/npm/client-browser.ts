/** Exports of "etclite/client" in browsers. The types and documentation are those of client.ts. */
import "../../client/web/async-dispose.ts";
import { restoreNames } from "../../client/api/class-names.ts";
import {
  type ConnectOptions,
  connectOptionsOf,
  endpointUrl,
  openClient,
  splitEndpoints,
} from "../../client/api/connect.ts";
import type { EtcdClient } from "../../client/api/etcd-client.ts";
import * as api from "../../client/api/exports.ts";
import { WebChannel } from "../../client/web/web-channel.ts";

export * from "../../client/api/exports.ts";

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
  const expected = "a server that offers gRPC-web, such as etclite, and allows this page's origin (--cors)";
  return openClient(
    (onChange) => new WebChannel(urls, onChange),
    options,
    () => expected,
  );
}

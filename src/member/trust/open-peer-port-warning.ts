/** Warns if the client port requires authentication while the peer port accepts any connection. */
import type { Config } from "../../config/config.ts";
import type { EtcdUrl } from "../../lib/etcd-url.ts";
import type { Logger } from "../../lib/logger.ts";
import { isLoopback } from "../../lib/loopback.ts";
import type { TlsIdentity } from "../../transport/tls/tls-identity.ts";
import { requiresClientCertificates } from "../../transport/tls/tls-settings.ts";
import { isSecure, type ServerTls } from "./tls.ts";

const message =
  "authentication is enabled, but the peer port does not require client certificates: anyone who can reach it can join " +
  "the cluster and read all data; use an https peer URL with --peer-client-cert-auth and --peer-trusted-ca-file";

const isLocal = ({ scheme, hostname }: EtcdUrl): boolean => scheme.startsWith("unix") || isLoopback(hostname);

const requiresCertificate = (url: EtcdUrl, tls: TlsIdentity | undefined): boolean =>
  isSecure(url) && tls !== undefined && requiresClientCertificates(tls.settings);

/**
 * Logs at most one warning about peer listeners that are reachable from other hosts and require no client
 * certificate: at once if the client port requires certificates, otherwise when the returned function reports
 * that authentication is enabled.
 */
export function openPeerPortWarning(
  { config, logger, peers }: { readonly config: Config; readonly logger: Logger; readonly peers: boolean },
  tls: ServerTls,
): () => void {
  let open = config.listenPeerUrls.filter(
    (url) => peers && !isLocal(url) && !requiresCertificate(url, tls.peer),
  );
  const warn = (): void => {
    if (open.length === 0) return;
    const fields = { "listen-peer-urls": open.map(({ href }) => href) };
    logger.at("peer").warn(message, fields);
    open = [];
  };
  if (config.listenClientUrls.some((url) => requiresCertificate(url, tls.client))) warn();
  return warn;
}

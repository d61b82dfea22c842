/**
 * The gateway's `--trusted-ca-file`: keeps the discovered servers whose certificates verify. The gateway does
 * not terminate TLS, so this is a check at startup only, and clients must still verify the server.
 */
import { isIP } from "node:net";
import type { Logger } from "../../../lib/logger.ts";
import { dialHost, withDialLimits } from "../../../runtime/net/dial-host.ts";
import { connectVerified, verified } from "../../../transport/tls/connect-verified.ts";
import { readCaBundle } from "../../../transport/tls/load-material.ts";
import type { Endpoint } from "./remotes.ts";

/** The same as etcd's. */
const timeoutMs = 5_000;

export interface Trust {
  readonly caFile: string;
  /** `--discovery-srv`. A certificate must be valid for this domain, or for the host in the SRV record. */
  readonly domain: string;
}

/**
 * Returns the servers that pass verification, and logs each failure.
 * @throws Error if the CA file is invalid or no server passes.
 */
export async function verifiedServers(
  servers: readonly Endpoint[],
  { caFile, domain }: Trust,
  logger: Logger,
): Promise<Endpoint[]> {
  const ca = await readCaBundle(caFile);
  const handshake = async ({ host, port }: Endpoint, name: string): Promise<void> => {
    const servername = name.replace(/\.$/, "");
    const open = (address: string) =>
      connectVerified({ host: address, port, servername, ca, allowPartialTrustChain: true });
    const socket = await withDialLimits({ timeoutMs }, (signal) =>
      dialHost(host, { open, readyEvent: verified, signal }),
    );
    socket.destroy();
  };
  const check = async (server: Endpoint): Promise<Endpoint[]> => {
    try {
      await handshake(server, domain).catch((error) =>
        isIP(server.host) ? Promise.reject(error) : handshake(server, server.host),
      );
      return [server];
    } catch (error) {
      const fields = {
        "srv-server": domain,
        endpoints: [`${server.host}:${server.port}`],
        error: (error as Error).message,
      };
      logger.warn("failed to validate discovered endpoints", fields);
      return [];
    }
  };
  const passed = (await Promise.all(servers.map(check))).flat();
  if (passed.length === 0)
    throw new Error(`no endpoint found in ${domain} passed verification against ${caFile}`);
  return passed;
}

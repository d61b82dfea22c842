/** Connects a member's trust to its secret file, its certificates and its connections. */

import type { Config } from "../../config/config.ts";
import type { Logger } from "../../lib/logger.ts";
import { watchFiles } from "../../runtime/files/watch-files.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { MemberTrust, type TrustTransport } from "../../server/trust/member-trust.ts";
import { hostRecords } from "../../server/trust/trust-record.ts";
import type { RemoteEnd } from "../../transport/admission/credentials.ts";
import { readSecretFile } from "../../transport/tls/cluster-secret.ts";
import type { TlsIdentity } from "../../transport/tls/tls-identity.ts";
import { TrustedConnections } from "../../transport/tls/trusted-connections.ts";

/** Whether the keys of auth tokens come from the cluster secret. */
export const derivesTokens = (config: Config): boolean =>
  config.clusterSecretFile !== "" && !config.explicit.includes("auth-token");

export class ClusterTrust {
  readonly member: MemberTrust;
  readonly connections: Readonly<Record<"client" | "peer", TrustedConnections>>;
  readonly #path: string;
  #identities: readonly TlsIdentity[] = [];
  #watcher: { close(): void } | undefined;
  #reloaded: Promise<void> = Promise.resolve();

  private constructor(member: MemberTrust, path: string, logger: Logger) {
    this.member = member;
    this.#path = path;
    this.connections = {
      client: new TrustedConnections("client", member, logger),
      peer: new TrustedConnections("peer", member, logger),
    };
  }

  /** Resolves with undefined if the member has no cluster secret. @throws Error as `readSecretFile` does. */
  static async open(config: Config, logger: Logger): Promise<ClusterTrust | undefined> {
    const path = config.clusterSecretFile;
    if (path === "") return undefined;

    // `MemberTrust` first calls these after it has been opened.
    const transport: TrustTransport = {
      reload: () => trust.#reload(),
      recheck: () => trust.#recheck(),
      holdsSecret: (remote) => trust.#holdsSecret(remote),
    };
    const member = await MemberTrust.open({
      file: await readSecretFile(path),
      hostRecords: hostRecords(path),
      transport,
      derivesTokens: derivesTokens(config),
      allowsEtcdPeers: config.sharedLog === "",
      clock: systemClock,
      logger,
    });
    const trust: ClusterTrust = new ClusterTrust(member, path, logger);
    return trust;
  }

  /** Keeps `identities` current until `stop`, also when no handshake makes them check the file. */
  watch(identities: readonly (TlsIdentity | undefined)[]): void {
    this.#identities = identities.filter((identity) => identity !== undefined);
    const reload = () => void this.#reload();
    this.#watcher = watchFiles([this.#path], reload);
    for (const identity of this.#identities) identity.onChange(reload);
    reload();
  }

  stop(): Promise<void> {
    this.#watcher?.close();
    return this.member.stop();
  }

  #reload(): Promise<void> {
    this.#reloaded = this.#reloaded.then(async () => {
      // An identity reports an unusable file, and the previous secrets stay in use.
      const file = await readSecretFile(this.#path).catch(() => undefined);
      if (file !== undefined) this.member.setFile(file);
      await Promise.all(this.#identities.map((identity) => identity.refresh()));
    });
    return this.#reloaded;
  }

  #recheck(): void {
    this.connections.client.recheck();
    this.connections.peer.recheck();
  }

  #holdsSecret({ socket }: RemoteEnd): boolean {
    return socket !== undefined && this.connections.client.isCurrentCtl(socket);
  }
}

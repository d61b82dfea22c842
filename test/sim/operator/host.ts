/**
 * A simulated host with a cluster secret. Its secret file and its trust record outlast its member's data. TLS
 * is modelled.
 */
import { createHmac } from "node:crypto";
import { enableAuthAtStartup } from "../../../src/server/auth/enable-at-startup.ts";
import { FakeTokens, fakeAuthentication } from "../../../src/server/auth/testing/fake-tokens.ts";
import type { RaftServer, RaftServerOptions } from "../../../src/server/raft-server.ts";
import { MemberTrust } from "../../../src/server/trust/member-trust.ts";
import { openRecord, sealRecord, type TrustRecords } from "../../../src/server/trust/trust-record.ts";
import { TrustSync } from "../../../src/server/trust/trust-sync.ts";
import type { Peer } from "../../../src/transport/grpc.ts";
import { type SecretFile, secretIdOf, tokenKeyOf } from "../../../src/transport/tls/cluster-secret.ts";
import type { SimMember } from "../world/sim-member.ts";
import type { OperatorBug } from "./bugs.ts";

/** All credentials are root's. */
export type Credential =
  | { readonly kind: "certificate"; readonly secretId: string; readonly serial: string }
  | { readonly kind: "token"; readonly secretId: string; readonly token: string };

/** `etclite ctl` on a host. */
export const ctlPeer: Peer = {
  address: "ctl:1",
  secure: true,
  certificateCommonName: "root",
  socket: { destroyed: false },
};

export function tokenSignedWith(secret: Uint8Array): Credential {
  const signed = "header.claims";
  const signature = createHmac("sha256", tokenKeyOf(secret)).update(signed).digest("base64url");
  return { kind: "token", secretId: secretIdOf(secret), token: `${signed}.${signature}` };
}

export interface HostOptions {
  readonly file: SecretFile;
  readonly member: SimMember;
  readonly backup: TrustRecords | undefined;
  readonly bug: OperatorBug | undefined;
}

export class Host {
  readonly name: string;
  member: SimMember;
  /** Whether a supervisor keeps its member running. */
  isOn = false;
  readonly #options: HostOptions;
  readonly #backup: TrustRecords | undefined;
  #file: SecretFile;
  #recordText = "";
  /** Of the latest process. */
  #trust: MemberTrust | undefined;
  #connections: { readonly credential: Credential; readonly socket: { destroyed: boolean } }[] = [];

  constructor(options: HostOptions) {
    this.#options = options;
    this.name = options.member.name;
    this.member = options.member;
    this.#backup = options.backup && withBug(options.backup, options.bug);
    this.#file = options.file;
  }

  get file(): SecretFile {
    return this.#file;
  }

  /** Undefined unless the member serves. */
  get trust(): MemberTrust | undefined {
    return this.member.isServing ? this.#trust : undefined;
  }

  setFile(file: SecretFile): void {
    this.#file = file;
    if (this.member.isRunning) this.#trust?.setFile(file);
  }

  /** Adds the cluster secret to the options of a new process. */
  async withTrust(options: RaftServerOptions): Promise<RaftServerOptions> {
    const { bug } = this.#options;
    const trust: MemberTrust = await MemberTrust.open({
      file: this.#file,
      hostRecords: this.#hostRecords(options),
      transport: {
        reload: async () => {},
        recheck: () => this.#closeUntrusted(),
        holdsSecret: (remote) => remote === ctlPeer || bug === "a lagging member appends at once",
      },
      derivesTokens: true,
      allowsEtcdPeers: false,
      clock: options.clock,
      logger: options.logger,
    });
    this.#trust = trust;
    this.#connections = [];
    if (this.#backup !== undefined) void trust.learnAtStart(this.#backup);

    const tokens = new FakeTokens();
    tokens.identify = (token, authRevision) =>
      trust.trustsKeyOf(token) ? { username: "root", authRevision } : undefined;
    return {
      ...options,
      authentication: fakeAuthentication(tokens, { trust, trustCertificates: true, isMandatory: true }),
      reportDetails: () => ({ secret: { id: trust.secretIds[0]! } }),
      onForce: async (state) => {
        this.member.hasForceMarker = state === "forced";
      },
    };
  }

  /** Starts what the composition root starts beside a server. */
  onServer(server: RaftServer): void {
    const { bug } = this.#options;
    const backup = this.#backup;
    if (bug === "an eviction goes by name alone") hideReplacement(server, this.#trust!);

    const records = backup && { ...backup, isWriter: () => server.isLeader, secretIds: async () => [] };
    const sync = new TrustSync({ server, trust: this.#trust!, backup: records, canEvict: true });
    if (bug === "a record is not passed on") sync.stop();

    const enable = () =>
      enableAuthAtStartup(
        server,
        () => "password",
        () => {},
      ).catch(() => server.clock.after(500, enable));
    void server.caughtUp.then(enable);
  }

  /** The rule of trusted-connections.ts. A peer's previous secret has cross-signed its current one. */
  admitsPeer(other: Host): boolean {
    const trust = this.#trust;
    if (trust === undefined || other.#trust === undefined) return true;

    const otherIds = other.#trust.secretIds;
    if (trust.retiredError !== undefined || trust.isRetired(otherIds[0]!)) return false;
    return otherIds.some((id) => trust.secretIds.includes(id) && !trust.isRetired(id));
  }

  admits(credential: Credential): boolean {
    const trust = this.#trust!;
    if (trust.retiredError !== undefined) return false;
    if (credential.kind === "token") return trust.trustsKeyOf(credential.token);

    const { secretId, serial } = credential;
    return trust.secretIds.includes(secretId) && !trust.isRetired(secretId) && trust.isListed(serial, "root");
  }

  /** Returns undefined if the handshake rejects the certificate. */
  connect(credential: Credential): Peer | undefined {
    const anonymous = { address: "client:1", secure: true };
    if (credential.kind === "token") return anonymous;
    if (!this.admits(credential)) return undefined;

    const socket = { destroyed: false };
    this.#connections.push({ credential, socket });
    return { ...anonymous, certificateCommonName: "root", socket };
  }

  #closeUntrusted(): void {
    for (const { credential, socket } of this.#connections) socket.destroyed ||= !this.admits(credential);
  }

  #hostRecords({ clock }: RaftServerOptions): TrustRecords {
    return {
      location: this.name,
      load: async (file) => {
        const record = openRecord(file, this.#recordText);
        const isRead = record !== undefined && this.#options.bug !== "the host's record is not read";
        return isRead ? [record] : [];
      },
      save: async (file, facts) => {
        await new Promise<void>((resolve) => clock.after(5, resolve));
        this.#recordText = sealRecord(file, facts);
      },
    };
  }
}

/** Makes a member with an evicted name look like the evicted one. */
function hideReplacement({ memberStates }: RaftServer, trust: MemberTrust): void {
  const all = memberStates.all.bind(memberStates);
  memberStates.all = async (reconnects) =>
    (await all(reconnects)).map((state) => {
      if (!trust.file.evicted.includes(state.member.name)) return state;
      return { member: { ...state.member, clientUrls: ["http://client:2379"] }, problem: "" };
    });
}

function withBug(backup: TrustRecords, bug: OperatorBug | undefined): TrustRecords {
  if (bug === "the backup's record is not read") return { ...backup, load: async () => [] };
  return bug === "a retired secret vouches for a record" ? asCurrent(backup) : backup;
}

/** Attributes every record to the current secret, and keeps that secret from retiring itself. */
const asCurrent = (backup: TrustRecords): TrustRecords => ({
  ...backup,
  async load(file) {
    const secretId = secretIdOf(file.secrets[0]!);
    const records = await backup.load(file);
    return records.map((record) => ({
      ...record,
      secretId,
      retired: record.retired.filter(({ id }) => id !== secretId),
    }));
  },
});

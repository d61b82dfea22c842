/**
 * What one member trusts: the merge of the replicated trust state, its secret file, its host's record and the
 * backup's. It enforces that at once, and passes what it knows on to the other three. See DESIGN.md.
 */

import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { messageOf } from "../../lib/caught.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import { waitAtMost } from "../../lib/wait-at-most.ts";
import { type KnownCertificate, type TrustFacts, TrustState } from "../../state/auth/trust-state.ts";
import type { RemoteEnd } from "../../transport/admission/credentials.ts";
import {
  evictionIdOf,
  type SecretFile,
  secretIdOf,
  tokenKeysOf,
} from "../../transport/tls/cluster-secret.ts";
import type { LocalTrust, TrustHost } from "../auth/authentication.ts";
import { isVouchedFor } from "../auth/token-endorsement.ts";
import { recordWaitMs } from "../known-members.ts";
import { mergeRecords, type TrustRecords } from "./trust-record.ts";

const retirementProblem = {
  kind: "replication",
  subject: "secret",
  remedy: "run `etclite join` on its host with the current token",
} as const;

/** As in recovery/, an offline device serves after this long. */
const backupWaitMs = 3_000;
const retryMs = 60_000;

/** The member's secret file and its connections. */
export interface TrustTransport {
  /** Passes the file to `setFile`, and reloads the certificates. Never rejects. */
  reload(): Promise<void>;
  /** Closes the connections that are no longer trusted, before it returns. */
  recheck(): void;
  /** Whether the remote end has proved that it holds the member's current secret. */
  holdsSecret(remote: RemoteEnd): boolean;
}

export interface MemberTrustOptions {
  readonly file: SecretFile;
  readonly hostRecords: TrustRecords;
  readonly transport: TrustTransport;
  /** Whether the keys of auth tokens come from the cluster secret. */
  readonly derivesTokens: boolean;
  readonly allowsEtcdPeers: boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class MemberTrust implements LocalTrust {
  readonly allowsEtcdPeers: boolean;
  file: SecretFile;
  secretIds: readonly string[] = [];
  retiredError: EtcdError | undefined;
  /** The keys of auth tokens. The first one signs. */
  tokenKeys: readonly Uint8Array[] = [];
  tokenGeneration = 0;
  /** Increases whenever `facts` or the secret that seals them may have changed. */
  version = 0;
  readonly #options: MemberTrustOptions;
  readonly #onKeysChanged = new Set<() => void>();
  readonly #attached = Promise.withResolvers<void>();
  #host: TrustHost | undefined;
  /** What the member has learned from any source. The replicated state may be ahead of it. */
  #known = new TrustState();
  /** The version of the replicated state that `#known` includes, and the one that was last enforced. */
  #absorbedVersion = -1;
  #stateVersion = -1;
  /** Identifies the secrets, and which of them are retired, as of the last check. */
  #secretsVersion = "";
  #lastRetiredId: string | undefined;
  /** The secret and the facts in the host's record, as JSON. */
  #recorded = "";
  #recordedVersion = -1;
  #recording: Promise<void> = Promise.resolve();
  #retry: Timer | undefined;
  #hasRecordFailed = false;
  #isStopped = false;

  private constructor(options: MemberTrustOptions) {
    this.#options = options;
    this.allowsEtcdPeers = options.allowsEtcdPeers;
    this.file = options.file;
  }

  static async open(options: MemberTrustOptions): Promise<MemberTrust> {
    const { file, hostRecords } = options;
    const records = await hostRecords.load(file);

    const trust = new MemberTrust(options);
    trust.#recorded = JSON.stringify(records[0]);
    trust.secretIds = file.secrets.map(secretIdOf);
    mergeRecords(trust.#known, file, records);
    trust.#updateSecrets();
    return trust;
  }

  attach(host: TrustHost): void {
    this.#host = host;
    this.recheck();
    this.#attached.resolve();
  }

  /** Merges the backup's records, once the member has a server. @throws if they cannot be read. */
  async learnFrom(backup: TrustRecords): Promise<void> {
    const records = await backup.load(this.file);
    await this.#attached.promise;
    if (this.#isStopped) return;

    this.#absorbState();
    mergeRecords(this.#known, this.file, records);
    this.#changed();
  }

  /**
   * Like `learnFrom`, but never rejects, and resolves when a start has waited long enough. The backup's
   * writer reads again.
   */
  learnAtStart(backup: TrustRecords): Promise<void> {
    const learned = this.learnFrom(backup).catch(() => {});
    return waitAtMost(this.#options.clock, backupWaitMs, learned);
  }

  /** Resolves when the host's record is current, or its directory has not responded for a few seconds. */
  async stop(): Promise<void> {
    await waitAtMost(this.#options.clock, recordWaitMs, this.record());
    this.#isStopped = true;
  }

  /** Calls `listener` whenever `tokenKeys` has changed. */
  watchTokenKeys(listener: () => void): { close(): void } {
    this.#onKeysChanged.add(listener);
    return { close: () => void this.#onKeysChanged.delete(listener) };
  }

  isRetired(secretId: string): boolean {
    return this.#known.isRetired(secretId) || this.#host?.state.isRetired(secretId) === true;
  }

  /** The retired secrets that the file still has. */
  get retiredIds(): string[] {
    return this.secretIds.filter((id) => this.isRetired(id));
  }

  isListed(serial: string, user: string): boolean {
    const state = this.#host?.state;
    const certificate = state?.certificate(serial) ?? this.#known.certificate(serial);
    if (state === undefined || certificate?.user !== user) return false;

    return !state.isRevoked(certificate) && !this.#known.isRevoked(certificate);
  }

  /** The certificates that this member accepts. */
  certificates(): KnownCertificate[] {
    this.#absorbState();
    return this.#known.certificates();
  }

  /**
   * Everything that the member knows, in a stable order. Of the retirements, it has only those that concern
   * the secret file: a thief can add any number of others, and two full lists would displace each other's
   * entries forever.
   */
  facts(): TrustFacts {
    this.#absorbState();
    const { secrets, retiredIds } = this.file;
    const ownIds = [...this.secretIds, ...retiredIds, evictionIdOf(secrets[0]!)];

    const { retired, certificates } = this.#known.facts();
    return {
      retired: retired.filter(({ id }) => ownIds.includes(id)),
      certificates: certificates.toSorted((a, b) => (a.serial < b.serial ? -1 : 1)),
    };
  }

  catchUp(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#host === undefined) resolve();
      else this.#host.linearizable(resolve, () => resolve());
    });
  }

  trustsKeyOf(token: string): boolean {
    return !this.#options.derivesTokens || this.tokenKeys.some((key) => isVouchedFor(token, key));
  }

  holdsSecret(remote: RemoteEnd): boolean {
    return this.#options.transport.holdsSecret(remote);
  }

  refresh(): Promise<void> {
    return this.#options.transport.reload();
  }

  /** Takes the secret file as it was last read. */
  setFile(file: SecretFile): void {
    const secretIds = file.secrets.map(secretIdOf);
    const isSame = `${secretIds} ${file.retiredIds}` === `${this.secretIds} ${this.file.retiredIds}`;
    if (isSame) return;

    const hasOverlap = secretIds.includes(this.secretIds[0]!);
    this.file = file;
    this.secretIds = secretIds;
    mergeRecords(this.#known, file, []);
    this.#changed();
    if (!hasOverlap) this.#discardStoredTokens();
  }

  recheck(): void {
    const { state } = this.#host!;
    if (state.version === this.#stateVersion) return;
    this.#stateVersion = state.version;

    // An eviction completes with a retirement. Until then, the evicted host may have received entries from
    // other members.
    const lastRetiredId = state.retired().at(-1)?.id;
    const hasNewRetirement = lastRetiredId !== this.#lastRetiredId;
    const isEviction = hasNewRetirement && this.secretIds.length === 1;
    this.#lastRetiredId = lastRetiredId;
    if (isEviction) this.#discardStoredTokens();

    this.#changed();
    // `join` may have replaced the file since the last poll.
    if (hasNewRetirement) void this.refresh();
  }

  record(): Promise<void> {
    this.#recording = this.#recording.then(() => this.#writeRecord());
    return this.#recording;
  }

  async #writeRecord(): Promise<void> {
    if (this.#recordedVersion === this.version || this.#isStopped) return;
    this.#recordedVersion = this.version;

    const { hostRecords, clock, logger } = this.#options;
    const facts = this.facts();
    const text = JSON.stringify({ ...facts, secretId: this.secretIds[0] });
    if (text === this.#recorded || this.#known.isEmpty) return;

    try {
      await hostRecords.save(this.file, facts);
      this.#recorded = text;
    } catch (error) {
      this.#recordedVersion = -1;
      this.#retry?.cancel();
      this.#retry = clock.after(retryMs, () => void this.record());
      if (this.#hasRecordFailed) return;

      this.#hasRecordFailed = true;
      logger
        .at("tls")
        .warn("failed to record the trust state, so a restore on this host may undo a revocation", {
          path: hostRecords.location,
          error: messageOf(error),
          action: "make the directory writable",
        });
    }
  }

  /** The replicated state is the base, so that at a limit it decides which entries are kept. */
  #absorbState(): void {
    const state = this.#host?.state;
    if (state === undefined || state.version === this.#absorbedVersion) return;
    this.#absorbedVersion = state.version;

    const merged = state.copy();
    merged.merge(this.#known.facts());
    this.#known = merged;
  }

  #changed(): void {
    const { transport } = this.#options;
    this.version++;
    transport.recheck();

    // New handshakes must not offer a retired CA.
    const hasOtherSecrets = this.#updateSecrets();
    if (hasOtherSecrets) void transport.reload();
    void this.record();
  }

  /** Simple tokens are in the log, so an evicted host knows all of them, and could renew them forever. */
  #discardStoredTokens(): void {
    if (this.#options.derivesTokens) return;

    this.tokenGeneration++;
    this.#host?.discardTokens();
    this.#host?.recheckStreams();
  }

  /**
   * Applies a change of the secrets or of their retirement to tokens and calls. Returns false if there was
   * none.
   */
  #updateSecrets(): boolean {
    const version = `${this.secretIds} ${this.retiredIds}`;
    if (version === this.#secretsVersion) return false;

    this.#secretsVersion = version;
    this.tokenKeys = tokenKeysOf(this.file.secrets, (id) => this.isRetired(id));
    for (const listener of this.#onKeysChanged) listener();
    this.#reportRetirement();
    this.#host?.recheckStreams();
    return true;
  }

  #reportRetirement(): void {
    const { logger } = this.#options;
    const [ownId = ""] = this.secretIds;
    if (!this.isRetired(ownId)) {
      this.retiredError = undefined;
      logger.problems?.set({ ...retirementProblem, text: undefined });
      return;
    }

    this.#absorbState();
    const neededId = this.#known.latestSuccessor;
    const text = `does not serve, because its cluster secret ${ownId} is retired: it needs the secret ${neededId} or a later one`;
    const action =
      "run `etclite join` on its host with the current token; if that is lost, give all members one new secret from `etclite utl secret`";
    this.retiredError = new EtcdError(GrpcCode.unavailable, `etclite: this member ${text}; ${action}`);
    logger.problems?.set({ ...retirementProblem, text });
    logger.at("tls").error("not serving, because the cluster secret is retired", {
      "secret-id": ownId,
      "needed-secret-id": neededId,
      action,
    });
  }
}

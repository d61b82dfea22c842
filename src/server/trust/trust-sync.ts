/** Passes what a member trusts on to its cluster and to the backup, and completes an eviction. */
import { messageOf } from "../../lib/caught.ts";
import type { Timer } from "../../lib/clock.ts";
import { linearize } from "../../replication/log.ts";
import { countFacts, type TrustFacts } from "../../state/auth/trust-state.ts";
import { mergeProposal } from "../../state/requests/auth/trust.ts";
import { possibleEtcdUrl } from "../auth/authentication.ts";
import type { EtcdServer } from "../etcd-server.ts";
import { Eviction } from "./eviction.ts";
import type { MemberTrust } from "./member-trust.ts";
import type { TrustRecords } from "./trust-record.ts";

const pollIntervalMs = 250;
const retryMs = 1_000;
const backupRetryMs = 10_000;
/** Keeps an entry at about 25 KB. */
const certificatesPerEntry = 200;

export interface BackupRecords extends TrustRecords {
  /** Whether this member writes the backup now. */
  isWriter(): boolean;
  /** Resolves with the IDs of the secrets that the names of the records give, whether or not they open. */
  secretIds(): Promise<string[]>;
}

export interface TrustSyncOptions {
  readonly server: EtcdServer;
  readonly trust: MemberTrust;
  readonly backup: BackupRecords | undefined;
  /** Whether the peer port requires the secret. Otherwise no host can be evicted. */
  readonly canEvict: boolean;
}

export class TrustSync {
  readonly #options: TrustSyncOptions;
  readonly #timers = new Map<string, Timer>();
  /** The member's `MemberTrust.version` when it found that the cluster, or the backup, lacked nothing. */
  #proposedVersion = -1;
  #uploadedVersion = -1;
  #nextComparisonMs = 0;
  #isStopped = false;

  constructor(options: TrustSyncOptions) {
    this.#options = options;
    const { server, trust, backup, canEvict } = options;

    // Each task has its own timer, so that a target or a peer that hangs delays no other.
    this.#repeat("merge", retryMs, () => this.#propose());
    if (backup !== undefined) {
      this.#repeat("upload", backupRetryMs, () => this.#upload(backup));
      this.#repeat("comparison", backupRetryMs, () => this.#compare(backup));
    }
    if (canEvict) {
      const eviction = new Eviction(server, trust, (facts) => this.#merge(facts));
      this.#repeat("eviction", retryMs, () => eviction.advance());
    }
  }

  stop(): void {
    this.#isStopped = true;
    for (const timer of this.#timers.values()) timer.cancel();
  }

  #repeat(task: string, afterFailureMs: number, step: () => Promise<void>): void {
    const { tickTimers, logger } = this.#options.server;
    const schedule = (delayMs: number) => {
      if (!this.#isStopped) this.#timers.set(task, tickTimers.after(delayMs, run));
    };
    const onFailure = (error: unknown) => {
      logger
        .at("tls")
        .debug("failed to pass on the trust state; will retry", { task, error: messageOf(error) });
      schedule(afterFailureMs);
    };
    const run = (): void => void step().then(() => schedule(pollIntervalMs), onFailure);
    run();
  }

  /** Every member does this, because only this one may know of a revocation. */
  async #propose(): Promise<void> {
    const { server, trust } = this.#options;
    const { version } = trust;
    if (version === this.#proposedVersion || !server.hasLeader || trust.retiredError) return;

    const mayHaveEtcd = () => possibleEtcdUrl(server.cluster, trust) !== undefined;
    if (mayHaveEtcd()) return;

    const findNews = () => server.auth.state.trust.newsIn(trust.facts());
    // A member that has just started has yet to apply what its record has.
    if (countFacts(findNews()) > 0) await linearize(server.log);
    // A member that is joining has only now learned its peers, and etcd would exit on the entry.
    if (mayHaveEtcd()) return;

    const { retired, certificates } = findNews();
    if (retired.length + certificates.length === 0) {
      this.#proposedVersion = version;
      return;
    }
    await this.#merge({ retired, certificates: certificates.slice(0, certificatesPerEntry) });
  }

  #merge(facts: TrustFacts): Promise<void> {
    const { server, trust } = this.#options;
    return server.proposeAndWait({
      ...mergeProposal(facts, trust.secretIds[0]!),
      caller: server.auth.asRoot,
    });
  }

  async #upload(backup: BackupRecords): Promise<void> {
    const { trust } = this.#options;
    if (trust.version === this.#uploadedVersion || trust.retiredError || !backup.isWriter()) return;

    // At the start, the target may have been unreachable, or an empty mount point.
    if (this.#uploadedVersion === -1) await trust.learnFrom(backup);

    const { version } = trust;
    const facts = trust.facts();
    if (countFacts(facts) > 0) await backup.save(trust.file, facts);
    this.#uploadedVersion = version;
  }

  /**
   * A rebuild from an outdated token cannot open the record that has its secret's retirement. The record's
   * name proves nothing, so this only reports it. It lists the target once, and then only while the problem
   * lasts.
   */
  async #compare(backup: BackupRecords): Promise<void> {
    const { server, trust } = this.#options;
    const nowMs = server.clock.monotonicMs();
    const hasCompared = this.#nextComparisonMs > 0;
    if (nowMs < this.#nextComparisonMs || !(hasCompared || backup.isWriter())) return;

    const isKnown = (id: string) => trust.secretIds.includes(id) || trust.isRetired(id);
    const unknownId = (await backup.secretIds()).find((id) => !isKnown(id));
    this.#nextComparisonMs = unknownId === undefined ? Number.POSITIVE_INFINITY : nowMs + backupRetryMs;

    server.logger.problems?.set({
      kind: "backup",
      subject: "trust",
      text:
        unknownId &&
        `may trust a retired cluster secret, because the backup has a record of the secret ${unknownId}, which this host lacks`,
      remedy: `run \`etclite join\` with the current token. If there is none, run \`etclite rotate --evict\` with an unused name and --force, and delete trust-${unknownId}-* in the target`,
    });
  }
}

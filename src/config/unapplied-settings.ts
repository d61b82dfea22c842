/**
 * The one rule for a setting of etclite's own that was given and has no effect: it is a problem. If it was to
 * protect data, a member without data does not start, and any other member exposes and deletes nothing.
 */
import {
  type FieldName,
  fieldOfFlag,
  type IgnoredSetting,
  type Notice,
  options,
  type Settings,
  type Unapplied,
} from "./config.ts";
import { decidesBootstrap, type IsSet, ignoredNotice, misspelledField } from "./ignored-settings.ts";

/** How a member with data runs until the setting is corrected. */
interface Fallback {
  readonly changes?: Partial<Settings>;
  /** @see Config.awaitsAuthentication */
  readonly awaitsAuthentication?: true;
  /** Continues "a member with data". */
  readonly effect: string;
}

interface Protection {
  /** Whether data is at stake beside the other settings. By default, it always is. */
  readonly appliesTo?: (settings: Settings, requested: unknown) => boolean;
  /** `requested` is undefined if the value is unusable. */
  readonly fallback?: (settings: Settings, requested: unknown) => Fallback | undefined;
}

const hasBackup = ({ backupTo }: Settings): boolean => backupTo !== "";

const ofBackup: Protection = { appliesTo: hasBackup };
const ofAuditLog: Protection = { appliesTo: ({ auditLog }) => auditLog !== "" };
const ofWitness: Protection = { appliesTo: ({ witness }) => witness !== "" };

const ofRetention: Protection = {
  appliesTo: hasBackup,
  fallback: () => ({ changes: { backupRetentionMs: 0, backupKeep: 0 }, effect: "deletes no recovery point" }),
};

const ofAuthentication: Protection = {
  fallback({ enableAuthorization }) {
    if (enableAuthorization) return undefined;
    return { awaitsAuthentication: true, effect: "serves clients only while authentication is enabled" };
  },
};

/** The settings that protect data. All others only tune. */
const protections: Readonly<Partial<Record<FieldName, Protection>>> = {
  storageBackend: { appliesTo: ({ storageBackend }) => storageBackend === "memory" },
  // After the first write of a client, the seed would never be applied.
  seedFile: {},
  backupTo: {},
  backupKeyFile: {
    fallback(settings) {
      if (!hasBackup(settings) || settings.backupKeyFile !== "") return undefined;
      return { changes: { backupTo: "" }, effect: "runs without a backup" };
    },
  },
  recovery: {
    // A script around etcd may use such a name for its own purposes.
    appliesTo: (settings, requested) => requested !== undefined || hasBackup(settings),
    fallback(_settings, requested) {
      if (requested !== "manual") return undefined;
      return { changes: { recovery: "manual" }, effect: "leaves every recovery to an operator" };
    },
  },
  backupDelayMs: ofBackup,
  backupSnapshotIntervalMs: ofBackup,
  backupRetentionMs: ofRetention,
  backupKeep: ofRetention,
  backupBacklogBytes: ofBackup,
  sharedLog: {},
  sharedLogPasswordFile: { appliesTo: ({ sharedLog }) => sharedLog !== "" },
  witness: {},
  witnessCacert: ofWitness,
  witnessCert: ofWitness,
  witnessKey: ofWitness,
  witnessUser: ofWitness,
  witnessPasswordFile: ofWitness,
  clusterSecretFile: ofAuthentication,
  enableAuthorization: ofAuthentication,
  rootPasswordFile: ofAuthentication,
  clientCertAllowedCn: {
    fallback({ clientCertAllowedCn, clientCertAllowedHostname, clusterSecretFile }, requested) {
      const hasOtherRule = clientCertAllowedCn.length + clientCertAllowedHostname.length > 0;
      if (hasOtherRule || clusterSecretFile !== "" || !Array.isArray(requested)) return undefined;
      return { changes: { clientCertAllowedCn: requested }, effect: "accepts only those names" };
    },
  },
  peerServerName: {},
  auditLog: {},
  auditLogMaxMegabytes: ofAuditLog,
  auditLogMaxBackups: ofAuditLog,
  auditLogMaxAgeDays: ofAuditLog,
};

export interface Verdict {
  /** With the fallbacks. */
  readonly settings: Settings;
  readonly ignoredSettings: readonly IgnoredSetting[];
  readonly awaitsAuthentication: boolean;
  /** One for each fallback. */
  readonly warnings: readonly Notice[];
}

/** Decides what follows from the settings that `notices` report as ignored. */
export function decideIgnored(given: Settings, notices: readonly Notice[]): Verdict {
  const isSet = isSetIn(given);
  const ignoredSettings: IgnoredSetting[] = [];
  const fallbacks: Fallback[] = [];

  for (const ignored of notices.flatMap((notice) => notice.ignored ?? [])) {
    const { setting, isMistake = false } = ignored;
    const misspelled = setting && misspelledField(setting, isSet);
    const own = ignored.own ?? (misspelled && { field: misspelled });

    const protection = own && protectionOf(own, given);
    const fallback = protection?.fallback?.(given, own!.requested);
    if (fallback) fallbacks.push(fallback);

    const isMisleading = setting !== undefined && decidesBootstrap(setting, isSet);
    ignoredSettings.push({
      text: fallback ? `${ignored.text}; ${describe(fallback)}` : ignored.text,
      decidesBootstrap: isMistake || isMisleading || protection !== undefined,
      isMistake: isMistake || own !== undefined,
      ...(own && { field: own.field }),
    });
  }

  return {
    settings: Object.assign({}, given, ...fallbacks.map(({ changes }) => changes)),
    ignoredSettings,
    awaitsAuthentication: fallbacks.some(({ awaitsAuthentication }) => awaitsAuthentication),
    warnings: [...new Set(fallbacks.map(describe))].map((text) => ({
      level: "warn",
      message: `a requested protection is not in effect; ${text}`,
    })),
  };
}

const describe = ({ effect }: Fallback): string => `until that is corrected, a member with data ${effect}`;

export const sameValue = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b);

function isSetIn(settings: Settings): IsSet {
  return (flag) => {
    const field = fieldOfFlag(flag)!;
    return settings[field] !== "" && !sameValue(settings[field], options[field].default);
  };
}

function protectionOf(
  { field, requested, isOnlyProblem }: Unapplied,
  settings: Settings,
): Protection | undefined {
  const turnsOff = requested === false || requested === "" || sameValue(requested, []);
  if (turnsOff || isOnlyProblem) return undefined;

  const protection = protections[field];
  return protection?.appliesTo?.(settings, requested) === false ? undefined : protection;
}

/** Reports the valid settings that the other settings leave without an effect. */
export function idleSettingNotices(settings: Settings, isFromFile: boolean): Notice[] {
  const { clientCertAuth, trustedCaFile, certFile, listenClientUrls, listenClientHttpUrls } = settings;
  const hasTlsPort = [...listenClientUrls, ...listenClientHttpUrls, ...settings.listenMetricsUrls].some(
    ({ scheme }) => scheme === "https" || scheme === "unixs",
  );
  const checksClients = hasTlsPort && certFile !== "" && (clientCertAuth || trustedCaFile !== "");
  const hasPeerCertificate = settings.peerCertFile !== "" || settings.clusterSecretFile !== "";

  const needs: readonly (readonly [FieldName, boolean, string])[] = [
    // In a file, the key is etcd's.
    [
      "clientCertAllowedCn",
      checksClients || isFromFile,
      "an https listener that requires client certificates",
    ],
    ["peerServerName", hasPeerCertificate, "--peer-cert-file"],
  ];
  return needs
    .filter(([field, isMet]) => !isMet && !sameValue(settings[field], options[field].default))
    .map(([field, , what]) =>
      ignoredNotice(`--${options[field].flag} has no effect without ${what}`, {
        own: { field, isOnlyProblem: true },
      }),
    );
}

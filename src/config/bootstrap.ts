/**
 * Validates the initial cluster configuration of a member that has no data yet. As in etcd, a member with
 * data skips these checks and ignores `--initial-cluster`.
 */
import { isIP } from "node:net";
import { type EtcdUrl, normalizeEtcdUrls, parseEtcdUrl } from "../lib/etcd-url.ts";
import { goQuote } from "../lib/go-quote.ts";
import type { HostNames } from "../lib/host-names.ts";
import { type Config, ConfigError, type Settings } from "./config.ts";
import { parseQuietly } from "./credentials.ts";

/** Sorted peer URLs by member name. */
export type InitialCluster = ReadonlyMap<string, readonly EtcdUrl[]>;

/** The settings that these checks need. */
export type ClusterSettings = Pick<Config, "name" | "initialCluster" | "initialAdvertisePeerUrls">;

type UrlComparer = Pick<HostNames, "difference">;

const configError = (message: string): ConfigError =>
  new ConfigError(message, { settings: ["initialCluster"] });

/**
 * Parses `--initial-cluster`.
 * @throws ConfigError if a URL is invalid.
 */
export function parseInitialCluster(text: string): InitialCluster {
  const byName = new Map<string, EtcdUrl[]>();
  for (const pair of text.split(",")) {
    if (pair === "") continue;
    const equals = pair.indexOf("=");
    const name = equals < 0 ? pair : pair.slice(0, equals);
    const urls = byName.get(name) ?? [];
    byName.set(name, urls);
    try {
      urls.push(parseQuietly(text, () => parseEtcdUrl(equals < 0 ? "" : pair.slice(equals + 1))));
    } catch (cause) {
      throw configError(`error setting up initial cluster: ${(cause as Error).message}`);
    }
  }
  for (const urls of byName.values()) urls.sort(byHref);
  return byName;
}

/**
 * Whether a member without data can act for its whole cluster. Several members with `new` bootstrap without
 * agreeing first, so none of them could restore a backup, or wait for one, for all.
 */
export function bootstrapsForCluster(settings: Settings): boolean {
  const { initialClusterState: state, sharedLog } = settings;
  if (sharedLog !== "" || state === "existing") return false;

  return state === "auto" || listsOneMember(settings);
}

/** Whether `--initial-cluster` names exactly one member. False with discovery. */
export const listsOneMember = ({ initialCluster }: Pick<Settings, "initialCluster">): boolean =>
  initialCluster !== "" && new Set(initialCluster.split(",").map((pair) => pair.split("=")[0])).size === 1;

/** Formats a cluster as sorted `name=URL` pairs, the form that etcd displays and compares. */
export function formatInitialCluster(cluster: InitialCluster): string {
  const pairs = [...cluster].flatMap(([name, urls]) => urls.map((url) => `${name}=${url.href}`));
  return pairs.sort().join(",");
}

/**
 * Validates the settings of a member that bootstraps a new cluster.
 * @throws ConfigError if `--initial-cluster` is malformed, lacks this member, has a duplicate URL or does not
 *   match the advertised peer URLs.
 */
export async function checkNewCluster(config: ClusterSettings, names: UrlComparer): Promise<InitialCluster> {
  const cluster = parseInitialCluster(config.initialCluster);
  const own = ownUrls(config, cluster);
  await checkAdvertised(config, own, names);
  checkDuplicates(cluster);
  return cluster;
}

/**
 * Validates the settings of a member that joins an existing cluster.
 * @throws ConfigError if `--initial-cluster` is malformed, lacks this member or has a duplicate URL, or if
 *   discovery is configured.
 */
export function checkExistingCluster(
  config: ClusterSettings & Pick<Config, "discoveryEndpoints">,
): InitialCluster {
  const cluster = parseInitialCluster(config.initialCluster);
  ownUrls(config, cluster);
  checkDuplicates(cluster);
  if (config.discoveryEndpoints.length > 0) {
    throw new ConfigError("discovery URL should not be set when joining existing initial cluster");
  }
  return cluster;
}

/** @throws ConfigError if a member without data could not use its discovery service. */
export function checkDiscoveryState({ discoveryEndpoints, initialClusterState }: Settings): void {
  if (discoveryEndpoints.length === 0 || initialClusterState !== "auto") return;

  throw new ConfigError(
    "--initial-cluster-state auto does not work with a discovery service, whose token can be used only once",
    { settings: ["initialClusterState"] },
  );
}

/**
 * Runs the checks of a first start as far as they need no discovery and no name lookup.
 * @throws ConfigError
 */
export async function checkFirstStart(settings: Settings): Promise<void> {
  if (settings.sharedLog !== "") return;
  checkDiscoveryState(settings);

  const discovers = settings.discoverySrv !== "" || settings.discoveryEndpoints.length > 0;
  if (discovers) return;

  if (settings.initialClusterState === "existing") checkExistingCluster(settings);
  else await checkNewCluster(settings, withoutLookups);
}

/** Reports only a difference that no host name could explain. */
const withoutLookups: UrlComparer = {
  async difference(a, b) {
    const hasPartners = a.length === b.length && a.every((url) => b.some((other) => mayBeEqual(url, other)));
    return hasPartners ? undefined : "the URLs differ";
  },
};

function mayBeEqual(a: EtcdUrl, b: EtcdUrl): boolean {
  if (a.scheme !== b.scheme || a.port !== b.port) return false;
  return a.hostname === b.hostname || isIP(a.hostname) !== 4 || isIP(b.hostname) !== 4;
}

function ownUrls(config: ClusterSettings, cluster: InitialCluster): readonly EtcdUrl[] {
  const urls = cluster.get(config.name);
  if (urls) return urls;
  throw configError(`couldn't find local name ${goQuote(config.name)} in the initial cluster configuration`);
}

function checkDuplicates(cluster: InitialCluster): void {
  const all = [...cluster.values()].flat().map((url) => url.href);
  if (new Set(all).size === all.length) return;
  throw configError(`initial cluster ${formatInitialCluster(cluster)} has duplicate url`);
}

/**
 * Checks that this member's URLs in `--initial-cluster` match its advertised peer URLs, possibly after DNS
 * resolution.
 */
async function checkAdvertised(
  config: ClusterSettings,
  own: readonly EtcdUrl[],
  names: UrlComparer,
): Promise<void> {
  const advertised = config.initialAdvertisePeerUrls;
  const why = await names.difference(advertised, own);
  if (why === undefined) return;
  const missing = own.filter((url) => !advertised.some((other) => other.href === url.href));
  if (missing.length > 0) {
    const pairs = missing.map((url) => `${config.name}=${url.href}`).join(",");
    throw configError(
      `--initial-cluster has ${pairs} but missing from --initial-advertise-peer-urls=${hrefs(advertised)} (${why})`,
    );
  }
  const extra = advertised.filter((url) => !own.some((other) => other.href === url.href));
  const formatted = formatInitialCluster(new Map([[config.name, advertised]]));
  if (extra.length > 0) {
    throw configError(
      `--initial-advertise-peer-urls has ${hrefs(extra)} but missing from --initial-cluster=${formatted}`,
    );
  }
  throw configError(
    `failed to resolve ${hrefs(advertised)} to match --initial-cluster=${formatted} (${why})`,
  );
}

const byHref = (a: EtcdUrl, b: EtcdUrl): number => (a.href < b.href ? -1 : a.href > b.href ? 1 : 0);
const hrefs = (urls: readonly EtcdUrl[]): string =>
  normalizeEtcdUrls(urls)
    .map((url) => url.href)
    .join(",");

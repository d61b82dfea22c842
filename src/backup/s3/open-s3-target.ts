/** Creates an S3 target from `s3://bucket/prefix` and the AWS CLI's configuration. */
import { homedir } from "node:os";
import { S3Client, type S3ClientConfig } from "@aws-sdk/client-s3";
import { getProfileName, parseKnownFiles } from "@smithy/core/config";
import { parseS3Location } from "../s3-location.ts";
import type { S3Options } from "../target.ts";
import { RotatingCredentials } from "./credentials.ts";
import { outlastOutages, redacting } from "./outlast-outages.ts";
import { usePayloadDigests } from "./payload-digests.ts";
import { Secrets } from "./s3-error.ts";
import { S3Target } from "./s3-target.ts";
import { loadTrustedCas, Transport } from "./transport.ts";

/** The settings of a profile in ~/.aws. Nested settings have keys such as `s3.addressing_style`. */
type Profile = Readonly<Record<string, string | undefined>>;

/**
 * Reads the environment and ~/.aws (docs/operations/backup.md lists the settings). Sends no request to S3.
 * @throws Error if `url` names no bucket or a setting is invalid.
 */
export async function openS3Target(url: string, options: S3Options = {}): Promise<S3Target> {
  const { wait, requiresResponse = false, onVersioned, isUnreferenced } = options;
  const { bucket, prefix } = parseS3Location(url);

  const secrets = new Secrets();
  const client = await createClient(secrets, {}, isUnreferenced);
  if (wait) outlastOutages(client, redacting(secrets, wait), requiresResponse);
  return new S3Target({
    client,
    secrets,
    bucket,
    prefix,
    location: url.replace(/\/+$/, ""),
    onVersioned,
  });
}

/**
 * Adds the credentials to `secrets`. The client remains usable after `destroy`, which closes its connections.
 */
export async function createClient(
  secrets: Secrets,
  more: S3ClientConfig = {},
  isUnreferenced = false,
): Promise<S3Client> {
  const { AWS_CA_BUNDLE, REQUESTS_CA_BUNDLE, AWS_REGION, AWS_DEFAULT_REGION } = process.env;
  const profiles = await parseKnownFiles({ ignoreCache: true });
  const profile: Profile = profiles[getProfileName({})] ?? {};

  const bundlePath = AWS_CA_BUNDLE || profile["ca_bundle"] || REQUESTS_CA_BUNDLE || undefined;
  const cas = await loadTrustedCas(bundlePath?.replace(/^~(?=\/)/, homedir));
  const requestHandler = new Transport(cas, secrets, isUnreferenced);
  const credentials = new RotatingCredentials({ clientConfig: { requestHandler } }, secrets);

  const defaults = new S3Client({}).config;
  const endpoint = await defaults.serviceConfiguredEndpoint?.();
  if (endpoint !== undefined && !isValidEndpoint(endpoint)) {
    throw new Error(
      "AWS_ENDPOINT_URL or endpoint_url is invalid: expected http(s)://host[:port] without credentials",
    );
  }

  const client = new S3Client({
    region: AWS_REGION || AWS_DEFAULT_REGION || (await defaults.region().catch(() => "us-east-1")),
    followRegionRedirects: true,
    ...addressing(profile, endpoint !== undefined),
    requestHandler,
    credentials: credentials.provider,
    requestChecksumCalculation: "WHEN_REQUIRED",
    responseChecksumValidation: "WHEN_REQUIRED",
    // With a custom agent the SDK would send the header without waiting for the response, and some proxies
    // reject it.
    expectContinueHeader: false,
    ...more,
  });
  usePayloadDigests(client);
  credentials.retryAfterRotation(client);
  return client;
}

const isValidEndpoint = (url: string): boolean => /^https?:\/\/[^@]+$/i.test(url) && URL.canParse(url);

/**
 * As in the AWS CLI, `auto` means virtual-hosted style for Amazon S3 and path style for a custom endpoint.
 */
function addressing(profile: Profile, hasCustomEndpoint: boolean): S3ClientConfig {
  const style = profile["s3.addressing_style"] ?? "auto";
  if (!["auto", "path", "virtual"].includes(style)) {
    throw new Error(`addressing_style in the AWS config is "${style}": expected auto, path or virtual`);
  }
  const isEnabled = (name: string): boolean => !hasCustomEndpoint && profile[name]?.toLowerCase() === "true";
  return {
    forcePathStyle: style === "path" || (style === "auto" && hasCustomEndpoint),
    useAccelerateEndpoint: isEnabled("s3.use_accelerate_endpoint"),
    ...(isEnabled("s3.use_dualstack_endpoint") ? { useDualstackEndpoint: true } : {}),
  };
}

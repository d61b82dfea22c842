/** Parses `--witness`. */

export interface WitnessUrl {
  readonly isS3: boolean;
  /** The client URLs of the server, or the bucket as the only element. */
  readonly hosts: readonly string[];
  /** For etcd, the path with its leading slash; for S3, without it. Not percent-decoded. */
  readonly key: string;
}

/** @throws Error, which does not quote the URL, because it may contain a password. */
export function parseWitnessUrl(text: string): WitnessUrl {
  if (text.includes("@"))
    throw new Error("the URL must not contain credentials: use --witness-user, or AWS_ACCESS_KEY_ID for S3");
  const [, bucket, object] = /^s3:\/\/([\w.-]+)\/([^\s?#]*[^\s?#/])$/.exec(text) ?? [];
  if (bucket && object) return { isS3: true, hosts: [bucket], key: object };
  const [, scheme, list = "", key] = /^(https?):\/\/([^\s/]+)(\/[^\s?#,]+)$/.exec(text) ?? [];
  const hosts = list.split(",").map((host) => `${scheme}://${host}`);
  if (key && hosts.every((host) => /:\d+$/.test(host) && URL.canParse(host)))
    return { isS3: false, hosts, key };
  throw new Error(
    "expected http(s)://HOST:PORT[,HOST:PORT]/KEY or s3://BUCKET/KEY, with one scheme, a port for each host and one key, as in https://hub:2379/witness/site-1",
  );
}

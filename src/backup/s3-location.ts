/** Parses `s3://bucket/prefix`. It is outside `s3/`, so that a check of the settings loads no SDK. */

export interface S3Location {
  readonly bucket: string;
  /** Empty, or with one slash at its end. */
  readonly prefix: string;
}

/** @throws Error if `url` names no bucket. */
export function parseS3Location(url: string): S3Location {
  const [, bucket, prefix] = /^s3:\/\/([^/?#]+)(?:\/+([^?#]*))?$/i.exec(url) ?? [];
  if (bucket === undefined) {
    throw new Error(`invalid backup target "${url}": expected s3://bucket or s3://bucket/prefix`);
  }
  return { bucket, prefix: prefix ? `${prefix.replace(/\/+$/, "")}/` : "" };
}

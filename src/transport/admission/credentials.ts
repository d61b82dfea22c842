/** What identifies the caller of a call. It is known before the request message has arrived. */
export interface Credentials {
  /** `/package.Service/Method`. */
  readonly path: string;
  readonly metadata: Metadata;
  readonly peer: RemoteEnd;
}

/** Request metadata. Names are lower case. */
export interface Metadata {
  /** Set if the call has arrived as gRPC, and not through one of the HTTP protocols or from this process. */
  readonly isGrpc?: boolean;
  get(name: string): string | undefined;
  entries(): Iterable<readonly [string, string]>;
}

export interface RemoteEnd {
  /** `ip:port`, or the path of a unix socket. */
  readonly address: string;
  readonly secure: boolean;
  /**
   * Subject common name of the verified client certificate. Undefined without such a certificate; empty if it
   * has no common name.
   */
  readonly certificateCommonName?: string | undefined;
  /**
   * Set with `certificateCommonName`. A revocation destroys it at once, but its calls are cancelled only in a
   * later iteration.
   */
  readonly socket?: { readonly destroyed: boolean } | undefined;
}

/**
 * Whether the caller is clientv3 or etclite's client. Both retry calls and resume streams after the error
 * `noConnection`.
 */
export function followsRedirects({ metadata }: Pick<Credentials, "metadata">): boolean {
  return metadata.isGrpc === true && metadata.get("client-api-version") !== undefined;
}

/** The size of all names and values, in bytes. */
export function metadataBytes(metadata: Metadata): number {
  let bytes = 0;
  for (const [name, value] of metadata.entries()) bytes += name.length + value.length;
  return bytes;
}

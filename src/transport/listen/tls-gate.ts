import type { TLSSocket, TlsOptions } from "node:tls";

/** Admission policy for TLS connections, in addition to the runtime's own checks. */
export interface TlsGate {
  /** Certificate, key, CAs and other TLS options. */
  readonly serverOptions: TlsOptions;
  /** Whether the common name of a client certificate identifies a user. */
  readonly usesCommonName: boolean;
  /** Whether `admit`, instead of the runtime, decides which certificates are valid. */
  readonly verifiesCertificates: boolean;
  /**
   * Registers a callback that receives the new options whenever they change. Returns a function that removes
   * it.
   */
  onChange(listener: (options: TlsOptions) => void): () => void;
  /** Called and awaited before each handshake. Never rejects. */
  refresh(): Promise<void>;
  /**
   * Called after a handshake. Returns the reason to reject the client, or undefined to admit it. Never throws
   * or rejects. `handshake` is what `serverOptions` was when the handshake started.
   */
  admit(
    socket: TLSSocket,
    remoteAddress: string,
    handshake?: TlsOptions,
  ): Promise<string | undefined> | string | undefined;
  /** Reports a client that was rejected during the handshake or by `admit`. */
  rejected(cause: Error | string, socket: TLSSocket | undefined, remoteAddress: string): void;
  /** Reports an admitted client that disconnected without sending a request. */
  closedWithoutRequest?(socket: TLSSocket, remoteAddress: string): void;
}

/** Returns a gate that admits every client that the runtime accepts. */
export function plainGate(
  serverOptions: TlsOptions,
  onError: (cause: Error, remoteAddress: string) => void,
): TlsGate {
  return {
    serverOptions,
    usesCommonName: true,
    verifiesCertificates: false,
    onChange: () => () => {},
    refresh: () => Promise.resolve(),
    admit: () => undefined,
    rejected: (cause, _socket, remoteAddress) =>
      onError(typeof cause === "string" ? new Error(cause) : cause, remoteAddress),
  };
}

export function isGate(tls: TlsOptions | TlsGate): tls is TlsGate {
  return "admit" in tls;
}

import type { Socket } from "node:net";
import type { TLSSocket, TlsOptions, Server as TlsServer } from "node:tls";
import { tls } from "../../runtime/lazy-builtins.ts";
import type { TlsGate } from "./tls-gate.ts";

export interface HandshakeEvents {
  onSecure(socket: TLSSocket): void;
  onFailed(cause: Error, socket: TLSSocket): void;
}

type ServerOptions = Pick<TlsOptions, "ALPNProtocols" | "handshakeTimeout">;

/**
 * The TLS servers that perform the handshakes for a port. They do not listen themselves.
 *
 * Only a server with `rejectUnauthorized` sends the "certificate required" alert to a client without a
 * certificate. But it also drops any certificate that the runtime rejects, before the gate can verify it. A
 * gate that verifies certificates therefore gets two servers. `#lenient` is used until a client connects
 * without a certificate. `#strict` then takes over until the runtime rejects a certificate, which disables it
 * permanently because the gate might have accepted that client. etcd clients retry, so the client gets
 * another attempt.
 */
export class Handshakes {
  readonly #lenient: TlsServer;
  readonly #strict: TlsServer | undefined;
  #isStrict = false;
  #mayBeStrict = true;

  constructor(gate: TlsGate, options: ServerOptions, { onSecure, onFailed }: HandshakeEvents) {
    const create = (changes: TlsOptions, secured: HandshakeEvents["onSecure"]): TlsServer => {
      const server = tls().createServer({ ...gate.serverOptions, ...options, ...changes });
      server.on("secureConnection", secured);
      server.on("tlsClientError", onFailed);
      return server;
    };
    if (!gate.verifiesCertificates || !gate.serverOptions.rejectUnauthorized) {
      this.#lenient = create({}, onSecure);
      return;
    }
    this.#lenient = create({ rejectUnauthorized: false }, (socket) => {
      // Read the certificate first, because it is unavailable once the socket has been rejected.
      if (socket.getPeerCertificate()?.raw === undefined) this.#isStrict = this.#mayBeStrict;
      onSecure(socket);
    });
    this.#strict = create({ rejectUnauthorized: true }, onSecure);
    this.#strict.on("tlsClientError", (_cause, { authorizationError }) => {
      if (!authorizationError) return;
      this.#mayBeStrict = false;
      this.#isStrict = false;
    });
  }

  start(socket: Socket): void {
    const server = this.#isStrict ? this.#strict! : this.#lenient;
    server.emit("connection", socket);
  }

  /** Sets the certificates for new handshakes. Established connections are not affected. */
  setSecureContext(options: TlsOptions): void {
    this.#lenient.setSecureContext(options);
    this.#strict?.setSecureContext(options);
  }
}

/**
 * Marks the connection of a command that needs no quorum, such as `etclite ctl status`. A starting
 * member serves it while it holds those of applications, so the mark is in the first bytes that a client
 * sends: an ALPN protocol with TLS, and otherwise an HTTP/2 frame. Other servers ignore both.
 *
 * The mark grants nothing. Certificates, authentication and redirects apply as on any connection.
 */
export const operatorMark = "etclite-operator/1";

/** An unassigned type, which a receiver must discard (RFC 9113, 5.5). */
const frameType = 0xfe;

export const operatorFrame = (): Uint8Array =>
  Uint8Array.of(0, 0, operatorMark.length, frameType, 0, 0, 0, 0, 0, ...Buffer.from(operatorMark));

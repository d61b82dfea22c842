import { parseRequestHead, type RequestHead, rememberedHeadBytesMax } from "./request-head.ts";

/** The only header whose value changes on every call from a client that sets deadlines. */
const volatileName = "grpc-timeout";

/**
 * Memoizes a connection's most recent header list. A list that differs only in `grpc-timeout` needs no
 * validation, and can reuse the application's plan for the earlier one (see `RequestHead.basis`).
 */
export class HeadMemo {
  #fields: readonly string[] | undefined = undefined;
  #basis: RequestHead | undefined = undefined;

  /**
   * Returns the head for a decoded header list.
   * @throws StreamError if the list is malformed.
   */
  read(streamId: number, fields: readonly string[]): RequestHead {
    const basis = this.#basis;
    if (basis !== undefined && this.#matches(fields))
      return basis.withFields(fields.slice(basis.pseudoLength));
    const head = parseRequestHead(streamId, fields);
    if (head.sizeBytes <= rememberedHeadBytesMax && fields.includes(volatileName)) {
      this.#fields = fields;
      this.#basis = head;
    }
    return head;
  }

  #matches(fields: readonly string[]): boolean {
    const known = this.#fields!;
    if (fields.length !== known.length) return false;
    for (let at = 0; at < fields.length; at += 2) {
      const name = fields[at]!;
      if (name !== known[at]) return false;
      if (fields[at + 1] === known[at + 1]) continue;
      if (name !== volatileName || !/^[0-9A-Za-z]{1,9}$/.test(fields[at + 1]!)) return false;
    }
    return true;
  }
}

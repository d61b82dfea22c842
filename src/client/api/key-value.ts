/** The result of a read. */
import type { KeyValue as KeyValueFields } from "../../gen/tables/mvccpb/kv.ts";
import { toText } from "../text.ts";

/** A key and its value at some revision. */
export class KeyValue {
  /** The key, without the prefix of the namespace that read it. */
  readonly keyBytes: Uint8Array;
  readonly valueBytes: Uint8Array;
  /** The revision at which the key was created. */
  readonly createRevision: bigint;
  /** The revision of the key's latest change. */
  readonly modRevision: bigint;
  /** 1 when the key is created, incremented by each update. */
  readonly version: bigint;
  /** The ID of the attached lease, or 0n for none. */
  readonly lease: bigint;

  constructor(fields: KeyValueFields, prefixLength = 0) {
    this.keyBytes = prefixLength === 0 ? fields.key : fields.key.subarray(prefixLength);
    this.valueBytes = fields.value;
    this.createRevision = fields.create_revision;
    this.modRevision = fields.mod_revision;
    this.version = fields.version;
    this.lease = fields.lease;
  }

  /** The key as UTF-8 text. Invalid bytes become U+FFFD; use `keyBytes` for binary keys. */
  get key(): string {
    return toText(this.keyBytes);
  }

  /** The value as UTF-8 text. Invalid bytes become U+FFFD; use `valueBytes` for binary values. */
  get value(): string {
    return toText(this.valueBytes);
  }

  /**
   * Parses the value as JSON. The result is not checked against `T`.
   * @throws SyntaxError that names the key.
   */
  json<T = unknown>(): T {
    try {
      return JSON.parse(this.value) as T;
    } catch (cause) {
      const problem = (cause as Error).message;
      throw new SyntaxError(`expected JSON in the value of ${JSON.stringify(this.key)}: ${problem}`, {
        cause,
      });
    }
  }
}

/**
 * Notices a list of keys that is decoded, or not decoded, against its evident meaning. A store can have any
 * keys, so what an export may have written gets only a warning.
 */
import { textOf, toBase64, tryFromBase64 } from "../../lib/binary-text.ts";
import { describeLocation, FileError, type SourceLocation } from "./node.ts";

/** The fields of an entry as they are written. */
interface WrittenEntry {
  readonly key: string;
  readonly value: string;
  readonly location: SourceLocation;
}

const pathAsBase64 =
  'the key looks like a path, but "encoding: base64" decodes the key as well as the value: write both in base64';
const base64AsPath =
  'the keys look like paths in base64: add "encoding: base64" to each entry to decode them';
const base64Values =
  'all values look like base64, and are stored as they are: if they are from Consul, keep the field "flags"';

export class EncodingCheck {
  /** The first entry with an encoding, and the first without. */
  #firstEncoded: WrittenEntry | undefined;
  #firstPlain: WrittenEntry | undefined;
  #areEncodedKeysPaths = true;
  #arePlainKeysBase64 = true;
  #arePlainValuesBase64 = true;
  #hasPaddedValue = false;
  /** An entry that someone has probably added to those that a program has encoded. */
  #addedPath: WrittenEntry | undefined;

  addEncoded(entry: WrittenEntry): void {
    this.#firstEncoded ??= entry;
    this.#areEncodedKeysPaths &&= isPath(entry.key);
    if (/^\/[a-z][a-z0-9]+\/[a-z0-9/]+$/.test(entry.key)) this.#addedPath ??= entry;
  }

  addPlain(entry: WrittenEntry): void {
    const { key, value } = entry;
    this.#firstPlain ??= entry;
    this.#arePlainKeysBase64 &&= /^\/[ -~]+$/.test(decoded(key) ?? "") && decoded(value) !== undefined;

    // No key of Consul starts with a slash.
    this.#arePlainValuesBase64 &&= !key.startsWith("/") && textOf(decoded(value) ?? "\xff") !== undefined;
    this.#hasPaddedValue ||= value.endsWith("=");
  }

  /**
   * Returns the warnings, which start with their location.
   * @throws FileError
   */
  finish(): string[] {
    const warnings: string[] = [];
    const warn = (entry: WrittenEntry, problem: string): void => {
      warnings.push(`${describeLocation(entry.location)}: ${problem}`);
    };
    const reject = (entry: WrittenEntry, problem: string): void => {
      if (!mayBeExported(entry)) throw new FileError(entry.location, problem);
      warn(entry, problem);
    };

    if (this.#firstEncoded && this.#areEncodedKeysPaths) reject(this.#firstEncoded, pathAsBase64);
    else if (this.#addedPath) warn(this.#addedPath, pathAsBase64);

    const plain = this.#firstPlain;
    if (plain && this.#arePlainKeysBase64) reject(plain, base64AsPath);
    else if (plain && this.#arePlainValuesBase64 && this.#hasPaddedValue) warn(plain, base64Values);
    return warnings;
  }
}

/** Text such as /app/log or app/logo happens to be base64, of bytes that are no text. */
function isPath(key: string): boolean {
  const isWords = /^\/[^+=]*$|^[a-z][a-z0-9/]*$/.test(key) && /[a-z]/.test(key);
  return isWords && textOf(tryFromBase64(key)!) === undefined;
}

/** Decodes only base64 as a program writes it. */
function decoded(text: string): string | undefined {
  const bytes = tryFromBase64(text);
  return bytes !== undefined && toBase64(bytes) === text ? bytes : undefined;
}

/** Whether the entry is laid out as `fileLine` does it. */
const mayBeExported = ({ key, location: { source, at } }: WrittenEntry): boolean =>
  source.text?.startsWith(`{"key":${JSON.stringify(key)},"value":"`, at) ?? false;

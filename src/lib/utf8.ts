/** Conversions between text and UTF-8. */

/**
 * Every runtime has these classes. They are read from `globalThis` so that this file compiles without runtime
 * types.
 */
const { TextEncoder, TextDecoder } = globalThis as unknown as {
  TextEncoder: new () => { encode(text: string): Uint8Array<ArrayBuffer> };
  TextDecoder: new (label: string, options: object) => { decode(bytes: Uint8Array): string };
};

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Lone surrogates become U+FFFD. */
export const encodeUtf8 = (text: string): Uint8Array<ArrayBuffer> => encoder.encode(text);

/**
 * Keeps a leading U+FEFF.
 * @throws TypeError if the bytes are not valid UTF-8.
 */
export const decodeUtf8 = (bytes: Uint8Array): string => decoder.decode(bytes);

/** Like `decodeUtf8`, but returns undefined if the bytes are not valid UTF-8. */
export function tryDecodeUtf8(bytes: Uint8Array): string | undefined {
  try {
    return decoder.decode(bytes);
  } catch {
    return undefined;
  }
}

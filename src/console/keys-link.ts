/** Links into the Keys view: `#/keys/KEY`, optionally followed by `?prefix`, `?revision=N` or both. */
import { fromUrl, toUrl } from "./bytes.ts";

export interface KeysTarget {
  /** Empty for the first page, and for the prefix of all keys. */
  readonly key: string;
  readonly isPrefix: boolean;
  /** 0 for the present. */
  readonly revision: number;
}

export const keysLink = (target: Partial<KeysTarget>): string => `#/keys/${keysPath(target)}`;

/** Returns what follows `#/keys/`. The Watch view has the same paths. */
export function keysPath({ key = "", isPrefix = false, revision = 0 }: Partial<KeysTarget>): string {
  const query = [isPrefix && "prefix", revision > 0 && `revision=${revision}`].filter(Boolean).join("&");
  return `${toUrl(key)}${query && `?${query}`}`;
}

/** Parses what follows `#/keys/`. Any other text after a `?` is part of the key. */
export function parseKeysPath(path: string): KeysTarget {
  const [query = "", prefix, revision] = /\?(?=.)(prefix)?(?:&?revision=(\d{1,15}))?$/.exec(path) ?? [];
  const key = fromUrl(path.slice(0, path.length - query.length));
  return { key, isPrefix: prefix !== undefined, revision: Number(revision ?? 0) };
}

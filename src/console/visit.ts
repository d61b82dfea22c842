/**
 * What the tab remembers for one user, also across a reload. A visit ends at a logout, or when another user
 * logs in.
 */
import type { Doubt } from "./past.ts";

const storageName = "etclite-visit";

export interface Visit {
  /** Marks the visit's entries in the browser's history. */
  readonly id: number;
  /** Empty until a user has logged in, and without authentication. */
  readonly user: string;
  /** The URL has only a revision, and a reload must not turn a doubtful one into a certain one. */
  readonly doubt?: Doubt | undefined;
  /** The revisions of each of the user's latest deletions, in order. */
  readonly deletions: readonly (readonly number[])[];
}

export function currentVisit(): Visit {
  const text = sessionStorage.getItem(storageName);
  return text === null ? startVisit() : (JSON.parse(text) as Visit);
}

export function updateVisit(change: Partial<Visit>): void {
  sessionStorage.setItem(storageName, JSON.stringify({ ...currentVisit(), ...change }));
}

/**
 * Marks the current entry of the browser's history as the visit's. A page cannot delete the entries of an
 * earlier visit, so such an entry loses its key when the user returns to it.
 */
export function claimHistoryEntry(): void {
  const { id } = currentVisit();
  const isFromOtherVisit = history.state !== null && history.state !== id;
  const view = /^#\/\w*/.exec(location.hash)?.[0] ?? "#/";
  history.replaceState(id, "", isFromOtherVisit ? view : undefined);
}

/** Discards the current visit. */
export function startVisit(): Visit {
  const visit = { id: Math.random(), user: "", deletions: [] };
  sessionStorage.setItem(storageName, JSON.stringify(visit));
  return visit;
}

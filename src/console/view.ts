/** The interface between a view and the application shell. */
import type { Permission } from "./store.ts";

interface Shared {
  /** The user's permissions, or undefined if access is unrestricted. */
  readonly permissions: readonly Permission[] | undefined;
  /**
   * Stays the same object until the user logs out, or another one logs in. A view may keep state under it in
   * a WeakMap.
   */
  readonly visit: object;
  /** Aborts when the session ends, which the same user's next login can follow. */
  readonly sessionEnded: AbortSignal;
}

export interface View {
  readonly element: HTMLElement;
  /** Called with the part of the URL fragment after the view's name whenever it changes. */
  show(path: string): void;
  /** Called when the user navigates away. Stops all work but that which `sessionEnded` stops. */
  leave(): void;
}

export type ViewFactory = (shared: Shared) => View;

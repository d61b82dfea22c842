/** A single-line progress bar on standard error, shown only on a terminal. */

interface Screen {
  /** Whether `err` writes to a terminal. */
  readonly isTerminal: boolean;
  err(text: string): void;
}

const width = 30;
const redrawIntervalMs = 100;

export interface ProgressBar {
  /** Updates the bar. `total` is 0 while it is unknown. `part` names the current phase. */
  at(done: number, total: number, part?: string): void;
  /** Erases the bar. */
  end(): void;
}

export function progressBar(screen: Screen, label: string): ProgressBar {
  if (!screen.isTerminal) return { at() {}, end() {} };
  let shownAt = Number.NEGATIVE_INFINITY;
  let isShown = false;
  return {
    at(done, total, part) {
      const now = performance.now();
      if (now - shownAt < redrawIntervalMs || (total <= 0 && part === undefined)) return;
      shownAt = now;
      isShown = true;
      const name = part === undefined ? label : `${label} ${part}`;
      if (total <= 0) {
        screen.err(`\r${name}\x1b[K`);
        return;
      }
      const fraction = Math.min(1, done / total);
      const bar = "━".repeat(Math.round(fraction * width)).padEnd(width, "·");
      screen.err(`\r${name} ${bar} ${Math.floor(fraction * 100)}%\x1b[K`);
    },
    end() {
      if (isShown) screen.err("\r\x1b[K");
    },
  };
}

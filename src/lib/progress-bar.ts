/** A single-line progress bar on standard error, shown only on a terminal. */

interface Screen {
  /** Whether `err` writes to a terminal. */
  readonly isTerminal: boolean;
  err(text: string): void;
}

const width = 30;
const redrawIntervalMs = 100;

/** `total` is 0 while it is unknown. `part` names the current phase. */
export type OnProgress = (done: number, total: number, part?: string) => void;

export interface ProgressBar {
  /** Updates the bar. */
  readonly at: OnProgress;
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

export interface Activity {
  /** Once the total is known, the bar shows a percentage. */
  readonly at: OnProgress;
  /** Shows `text` instead of the label while the total is unknown. Undefined restores the label. */
  relabel(text: string | undefined): void;
  /** Erases the bar until it next moves, so that a line can be printed. */
  erase(): void;
  /** Erases the bar for good. */
  end(): void;
}

const markerWidth = 6;

/** Shows a moving bar and the elapsed time, for work whose total may be unknown. */
export function showActivity(screen: Screen, label: string): Activity {
  if (!screen.isTerminal) return { at() {}, relabel() {}, erase() {}, end() {} };

  const startMs = performance.now();
  const measured = progressBar(screen, label);
  let isMeasured = false;
  let shownLabel = label;
  let step = 0;
  const draw = (): void => {
    if (isMeasured) return;

    const offset = step++ % (width - markerWidth + 1);
    const bar = ("·".repeat(offset) + "━".repeat(markerWidth)).padEnd(width, "·");
    screen.err(`\r${shownLabel} ${bar} ${Math.floor((performance.now() - startMs) / 1000)} s\x1b[K`);
  };
  const erase = (): void => screen.err("\r\x1b[K");

  draw();
  const timer = setInterval(draw, redrawIntervalMs).unref();
  return {
    at(done, total, part) {
      isMeasured = total > 0;
      if (isMeasured) measured.at(done, total, part);
    },
    relabel(text = label) {
      shownLabel = text;
      draw();
    },
    erase,
    end() {
      clearInterval(timer);
      erase();
    },
  };
}

/** A small time-series plot with one or two lines and a legend that shows the latest values. */
import { h, replace, svg } from "./dom.ts";

const width = 320;
const height = 96;

export interface Line {
  readonly name: string;
  /** One value per timestamp, undefined where it is missing. */
  readonly values: readonly (number | undefined)[];
}

export interface PlotOptions {
  readonly title: string;
  readonly format: (value: number) => string;
}

/** The time range of a plot, in Unix milliseconds. */
export interface TimeSpan {
  readonly fromMs: number;
  readonly toMs: number;
}

export class Plot {
  readonly element: HTMLElement;
  readonly #options: PlotOptions;
  readonly #svg = svg("svg", {
    viewBox: `0 0 ${width} ${height}`,
    role: "img",
    preserveAspectRatio: "none",
  });
  readonly #legend = h("p", { class: "legend" });
  readonly #top = h("span", { class: "top dim" });
  readonly #axis = h("div", { class: "axis dim", "aria-hidden": "true" });

  constructor(options: PlotOptions) {
    this.#options = options;
    this.element = h(
      "figure",
      { class: "card plot" },
      h("figcaption", {}, options.title),
      this.#legend,
      h("div", { class: "picture" }, this.#top, this.#svg),
      this.#axis,
    );
  }

  /** `times` holds the timestamp of each value. */
  draw(lines: readonly Line[], times: readonly number[], span: TimeSpan): void {
    const { title, format } = this.#options;
    const all = lines.flatMap(({ values }) => values.filter((value) => value !== undefined));
    const top = niceAbove(Math.max(0, ...all));
    this.#top.textContent = all.length === 0 ? "" : format(top);
    const latest = lines.map(({ name, values }) => {
      const last = values.at(-1);
      return [name, last === undefined ? "–" : format(last)] as const;
    });
    replace(
      this.#legend,
      latest.map(([name, text], i) => h("span", { class: `line-${i}` }, name, " ", h("strong", {}, text))),
    );
    this.#svg.setAttribute(
      "aria-label",
      `${title}: ${latest.map(([name, text]) => `${name} ${text}`).join(", ")}`,
    );
    const part = (ms: number) => (ms - span.fromMs) / (span.toMs - span.fromMs);
    const ticks = ticksIn(span);
    const grid = [
      ...[0.25, 0.5, 0.75].map((y) =>
        svg("line", { class: "grid", x2: width, y1: height * y, y2: height * y }),
      ),
      ...ticks.map(({ ms }) =>
        svg("line", { class: "grid", x1: width * part(ms), x2: width * part(ms), y2: height }),
      ),
    ];
    const paths = lines.flatMap(({ values }, i) => {
      const { line, points } = pathsOf(values, (at) => width * part(times[at]!), top);
      const path = (kind: string, d: string) =>
        svg("path", { class: `${kind} line-${i}`, d, "vector-effect": "non-scaling-stroke" });
      return [path("line", line), path("line points", points)];
    });
    this.#svg.replaceChildren(...grid, ...paths);
    const labels = ticks.map(({ ms, text }) => {
      const label = h("span", {}, text);
      label.style.left = `${100 * part(ms)}%`;
      return label;
    });
    replace(this.#axis, labels);
  }
}

/** A value without neighbours has no line, so it is drawn as a point. */
function pathsOf(values: Line["values"], x: (at: number) => number, top: number) {
  let [line, points] = ["", ""];
  for (const [at, value] of values.entries()) {
    if (value === undefined) continue;

    const y = height - 2 - (value / top) * (height - 6);
    const position = `${x(at).toFixed(1)} ${y.toFixed(1)}`;
    if (values[at - 1] !== undefined) line += `L${position}`;
    else if (values[at + 1] !== undefined) line += `M${position}`;
    else points += `M${position}h0`;
  }
  return { line, points };
}

/** Returns a few round tick times, far enough from the edges for their labels to fit. */
function ticksIn({ fromMs, toMs }: TimeSpan): { readonly ms: number; readonly text: string }[] {
  const stepMs = [15_000, 30_000, 60_000].find((step) => (toMs - fromMs) / step <= 5) ?? 60_000;
  const margin = (toMs - fromMs) / 12;
  const ticks: { ms: number; text: string }[] = [];
  for (let ms = Math.ceil((fromMs + margin) / stepMs) * stepMs; ms <= toMs - margin; ms += stepMs) {
    ticks.push({ ms, text: new Date(ms).toTimeString().slice(0, stepMs < 60_000 ? 8 : 5) });
  }
  return ticks;
}

/** Rounds up to 1, 2 or 5 times a power of ten. */
function niceAbove(value: number): number {
  if (value <= 0) return 1;
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 5, 10].map((step) => step * power).find((nice) => nice >= value) ?? 10 * power;
}

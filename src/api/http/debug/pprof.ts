/**
 * `--enable-pprof`: serves the JavaScript runtime's profiles at Go's /debug/pprof/ paths, in formats that
 * Chromium DevTools and VS Code can open. Go-only profiles return 404 with an explanation.
 */
import type { Context } from "hono";
import { html } from "hono/html";
import type { App } from "../routing.ts";

/** The runtime's profiler. */
export interface Profiles {
  cpu(durationMs: number, signal: AbortSignal): Promise<string>;
  heap(): ReadableStream<Uint8Array>;
  commandLine(): readonly string[];
}

const prefix = "/debug/pprof";
/** Go's default. */
const defaultSeconds = 30;
const secondsMax = 600;
const pieceBytes = 64 * 1024;

/** Go profiles that have no equivalent here, with the reason. */
const unsupportedProfiles: Readonly<Record<string, string>> = {
  allocs: "allocations are not sampled: compare two heap snapshots",
  block: "there are no goroutines to block",
  goroutine: "there are no goroutines",
  mutex: "there are no mutexes",
  symbol: "profiles are already symbolized",
  threadcreate: "the runtime does not record where threads are created",
  trace: "the runtime has no execution tracer: take a CPU profile instead",
};

export function addPprof(app: App, load: () => Promise<Profiles>): void {
  app.get(prefix, (context) => context.redirect(`${prefix}/`));
  app.get(`${prefix}/`, (context) => context.html(index()));
  app.get(`${prefix}/profile`, async (context) => profile(context, await load()));
  app.get(`${prefix}/heap`, async (context) => {
    const headers = downloadHeaders("etclite.heapsnapshot");
    return context.body(inPieces((await load()).heap()), 200, headers);
  });
  app.get(`${prefix}/cmdline`, async (context) => {
    const args = (await load()).commandLine();
    return context.body(args.join("\0"), 200, { "Content-Type": "text/plain; charset=utf-8" });
  });
  for (const [name, reason] of Object.entries(unsupportedProfiles)) {
    app.all(`${prefix}/${name}`, (context) => context.text(`${name}: ${reason}\n`, 404));
  }
}

async function profile(context: Context, profiles: Profiles): Promise<Response> {
  const secondsParam = context.req.query("seconds");
  const seconds = secondsParam === undefined ? defaultSeconds : Number(secondsParam);
  if (!(seconds > 0 && seconds <= secondsMax)) {
    return context.text(`seconds: expected a number up to ${secondsMax}\n`, 400);
  }
  try {
    const text = await profiles.cpu(seconds * 1000, context.req.raw.signal);
    return context.body(inPieces(new Response(text).body!), 200, downloadHeaders("etclite.cpuprofile"));
  } catch (error) {
    return context.text(`${(error as Error).message}\n`, 500);
  }
}

/**
 * A connection is charged for a whole chunk as soon as it is written, and a profile can exceed the
 * connection's share.
 */
const inPieces = (body: ReadableStream<Uint8Array>) =>
  body.pipeThrough(
    new TransformStream<Uint8Array, Uint8Array>({
      transform(chunk, out) {
        for (let at = 0; at < chunk.length; at += pieceBytes)
          out.enqueue(chunk.subarray(at, at + pieceBytes));
      },
    }),
  );

const downloadHeaders = (name: string) => ({
  "Content-Type": "application/json",
  "Content-Disposition": `attachment; filename="${name}"`,
  "X-Content-Type-Options": "nosniff",
});

function index() {
  const rows = Object.entries(unsupportedProfiles).map(([name, reason]) => html`<li>${name}: ${reason}</li>`);
  return html`<!doctype html><html><head><title>${prefix}/</title></head><body>
<p>Profiles of this process. They open in the developer tools of Chromium and in VS Code.</p>
<ul>
<li><a href="profile?seconds=30">profile</a>: CPU profile (.cpuprofile); ?seconds= sets the duration.</li>
<li><a href="heap">heap</a>: heap snapshot (.heapsnapshot). The server is paused while it is taken.</li>
<li><a href="cmdline">cmdline</a>: the command line.</li>
</ul>
<p>Not available:</p><ul>${rows}</ul></body></html>`;
}

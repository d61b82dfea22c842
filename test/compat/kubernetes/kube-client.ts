/** A minimal JSON client for the Kubernetes API, authenticated as `admin`. */
import { readFileSync } from "node:fs";
import { Agent, type RequestOptions, request } from "node:https";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { lineSplitter } from "../../framework/exec.ts";
import { withTimeout } from "../../framework/report.ts";
import type { Files } from "./certificates.ts";

interface Metadata {
  name: string;
  namespace?: string;
  uid?: string;
  resourceVersion?: string;
  labels?: Record<string, string>;
  annotations?: Record<string, string>;
  finalizers?: string[];
  [field: string]: unknown;
}

/** A Kubernetes object. The other fields depend on its kind. */
export interface KubeObject {
  kind?: string;
  apiVersion?: string;
  metadata: Metadata;
  // biome-ignore lint/suspicious/noExplicitAny: the fields differ from kind to kind, and checks look deep into them
  [field: string]: any;
}

export interface KubeList {
  kind: string;
  metadata: { resourceVersion: string; continue?: string; remainingItemCount?: number };
  items: KubeObject[];
}

export interface KubeResponse {
  readonly status: number;
  readonly text: string;
  readonly ms: number;
}

/** A response with a status other than 2xx. */
export class KubeError extends Error {
  readonly status: number;
  readonly reason: string;
  readonly body: KubeObject | undefined;
  constructor(what: string, response: KubeResponse) {
    super(`${what} returned ${response.status}: ${response.text.slice(0, 600)}`);
    this.status = response.status;
    try {
      this.body = JSON.parse(response.text) as KubeObject;
    } catch {
      this.body = undefined; // not a JSON response; the message includes the text
    }
    this.reason = String(this.body?.["reason"] ?? "");
  }
}

const patchTypes = {
  merge: "application/merge-patch+json",
  json: "application/json-patch+json",
  strategic: "application/strategic-merge-patch+json",
  apply: "application/apply-patch+yaml",
} as const;

export class KubeClient {
  readonly #options: RequestOptions;
  readonly #agent: Agent;

  constructor(files: Files, port: number) {
    const read = (name: string): string => readFileSync(files.path(name), "utf8");
    const tls = { ca: read("ca.crt"), cert: read("admin.crt"), key: read("admin.key") };
    this.#agent = new Agent({ ...tls, keepAlive: true, maxSockets: 100 });
    this.#options = { host: "127.0.0.1", port, ...tls };
  }

  /** Sends one request. Rejects only if no response arrives. */
  send(
    method: string,
    path: string,
    body?: unknown,
    contentType = "application/json",
    timeoutMs = 60_000,
  ): Promise<KubeResponse> {
    const started = performance.now();
    const text = body === undefined ? undefined : JSON.stringify(body);
    const headers = {
      accept: "application/json",
      // Set the length explicitly: some runtimes otherwise omit it, and the body, for a DELETE.
      ...(text === undefined
        ? {}
        : { "content-type": contentType, "content-length": Buffer.byteLength(text) }),
    };
    const response = new Promise<KubeResponse>((resolve, reject) => {
      const call = request({ ...this.#options, agent: this.#agent, method, path, headers }, (incoming) => {
        const chunks: Buffer[] = [];
        incoming.on("data", (chunk: Buffer) => chunks.push(chunk));
        incoming.on("error", reject);
        incoming.on("end", () => {
          const text = Buffer.concat(chunks).toString();
          resolve({ status: incoming.statusCode ?? 0, text, ms: performance.now() - started });
        });
      });
      call.on("error", reject);
      call.end(text);
    });
    return withTimeout(response, timeoutMs, `${method} ${path}`);
  }

  async #json<T>(method: string, path: string, body?: unknown, contentType?: string): Promise<T> {
    const response = await this.send(method, path, body, contentType);
    if (response.status >= 300) throw new KubeError(`${method} ${path}`, response);
    return JSON.parse(response.text) as T;
  }

  get = <T = KubeObject>(path: string): Promise<T> => this.#json<T>("GET", path);
  list = (path: string): Promise<KubeList> => this.#json<KubeList>("GET", path);
  create = (path: string, object: unknown): Promise<KubeObject> => this.#json("POST", path, object);
  update = (path: string, object: unknown): Promise<KubeObject> => this.#json("PUT", path, object);
  delete = (path: string, options?: unknown): Promise<KubeObject> => this.#json("DELETE", path, options);
  patch = (path: string, patch: unknown, type: keyof typeof patchTypes = "merge"): Promise<KubeObject> =>
    this.#json("PATCH", path, patch, patchTypes[type]);

  /** Fetches a non-JSON endpoint, such as metrics or a probe. */
  async text(path: string): Promise<string> {
    const response = await this.send("GET", path);
    if (response.status >= 300) throw new KubeError(`GET ${path}`, response);
    return response.text;
  }

  /** Fetches all pages of a list, with `limit` objects per page. */
  async pages(path: string, limit: number): Promise<KubeList[]> {
    const pages = [await this.list(`${path}?limit=${limit}`)];
    for (let next = pages[0]!.metadata.continue; next; next = pages.at(-1)!.metadata.continue) {
      pages.push(await this.list(`${path}?limit=${limit}&continue=${encodeURIComponent(next)}`));
    }
    return pages;
  }

  watch(path: string, parameters: Record<string, string | number | boolean> = {}): Watch {
    const query = new URLSearchParams({ watch: "true" });
    for (const [name, value] of Object.entries(parameters)) query.set(name, String(value));
    return new Watch({ ...this.#options, agent: false, path: `${path}?${query}` });
  }

  close(): void {
    this.#agent.destroy();
  }
}

export interface WatchEvent {
  readonly type: "ADDED" | "MODIFIED" | "DELETED" | "BOOKMARK" | "ERROR";
  readonly object: KubeObject;
}

/** A watch on its own connection. Retains all events that it receives. */
export class Watch {
  readonly events: WatchEvent[] = [];
  /** Why the watch ended; undefined while it is open. */
  ended: string | undefined;
  readonly #call: ReturnType<typeof request>;

  constructor(options: RequestOptions) {
    const onLine = (line: string): void => {
      if (line !== "") this.events.push(JSON.parse(line) as WatchEvent);
    };
    this.#call = request(options, (incoming) => {
      const lines = lineSplitter(onLine);
      incoming.on("data", (chunk: Buffer) => lines.push(chunk));
      incoming.on("end", () => {
        this.ended ??= "closed by the server";
      });
      incoming.on("error", (error: Error) => {
        this.ended ??= String(error);
      });
    });
    this.#call.on("error", (error: Error) => {
      this.ended ??= String(error);
    });
    this.#call.end();
  }

  /** Waits for a matching event and returns it. */
  async until(
    what: string,
    matches: (event: WatchEvent) => boolean,
    timeoutMs = 30_000,
  ): Promise<WatchEvent> {
    await eventually(
      what,
      () => {
        if (this.events.some(matches)) return true;
        if (this.ended !== undefined) throw new Error(`the watch ended (${this.ended}) before ${what}`);
        return false;
      },
      { timeoutMs },
    );
    return this.events.find(matches)!;
  }

  /** Returns the events as `ADDED a`, `MODIFIED a` and so on, without bookmarks. */
  changes(): string[] {
    return this.events.filter((e) => e.type !== "BOOKMARK").map((e) => `${e.type} ${e.object.metadata.name}`);
  }

  close(): void {
    this.#call.destroy();
  }
}

/** Backup targets that fail in the ways that an automatic restore must tell apart from an empty target. */
import { mkdirSync, readdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { createBucket } from "./faulty-targets.ts";
import { Seaweed } from "./seaweed.ts";

type Restriction = "unreachable" | "missing" | "incomplete" | "read-only";

export interface RestrictedTarget {
  /** The value for `--backup-to`. */
  readonly name: string;
  /** Undefined lifts the restriction. */
  restrict(restriction: Restriction | undefined): Promise<void>;
}

/** Permissions do not stop root, so each restriction puts something else in the place of a directory. */
export function restrictedDir(dir: string): RestrictedTarget {
  const name = join(dir, "backups");
  mkdirSync(name, { recursive: true });
  let lift = () => {};
  return {
    name,
    async restrict(restriction) {
      lift();
      lift = () => {};
      if (restriction === undefined) return;
      const child = { incomplete: readdirSync(name).sort().at(-1)!, "read-only": ".unfinished" };
      const path = join(name, child[restriction as keyof typeof child] ?? "");
      renameSync(path, join(dir, "away"));
      if (restriction === "incomplete") symlinkSync(path, path);
      else if (restriction !== "missing") writeFileSync(path, "");
      lift = () => {
        rmSync(path, { force: true });
        renameSync(join(dir, "away"), path);
      };
    },
  };
}

/** Starts SeaweedFS behind a proxy, and points this process's environment at the proxy. */
export async function restrictedBucket(dir: string) {
  const seaweed = await Seaweed.start(dir);
  let current: Restriction | undefined;
  const proxy = createServer((incoming, outgoing) => {
    const { method, url: path = "", headers } = incoming;
    const fail = (status: number, code: string) =>
      void outgoing.writeHead(status).end(`<Error><Code>${code}</Code><Message>${code}</Message></Error>`);
    if (current === "unreachable") return void incoming.socket.destroy();
    if (current === "read-only" && method !== "GET" && method !== "HEAD") return fail(403, "AccessDenied");
    if (current === "incomplete" && /prefix=[^&]*Z-/.test(path)) return fail(403, "AccessDenied");
    if (current === "missing") return fail(404, "NoSuchBucket");
    const upstream = request({ host: "127.0.0.1", port: seaweed.s3Port, method, path, headers }, (response) =>
      response.pipe(outgoing.writeHead(response.statusCode!, response.headers)),
    );
    incoming.pipe(upstream.on("error", () => outgoing.destroy()));
  });
  await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
  const prefix = await createBucket((proxy.address() as AddressInfo).port);
  return {
    target: (name: string): RestrictedTarget => ({
      name: `${prefix}/${name}`,
      async restrict(restriction) {
        current = restriction;
      },
    }),
    async close() {
      proxy.close();
      await seaweed.kill();
    },
  };
}

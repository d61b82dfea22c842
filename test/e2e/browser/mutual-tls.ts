/**
 * Follows docs/operations/tls.md to give Chromium a client certificate. The console can use
 * it, and a page from another origin cannot.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { type BrowserContext, chromium } from "playwright-core";
import { CodeBlocks } from "../../framework/document-session.ts";
import { mustExec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { skip } from "../../framework/report.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { launchOptions } from "./chromium.ts";
import { type ConsoleSuite, logIn, node, screenshots } from "./console-page.ts";

export async function checkMutualTls(suite: ConsoleSuite): Promise<void> {
  const check = (name: string, user: string, body: (site: Site) => Promise<void>) =>
    suite.report.check(name, () => withSite(suite, user, body), 120_000);

  await check("mTLS: the console acts as the certificate's user", "app", async ({ context, url, ctl }) => {
    await enableAuth(ctl);
    await ctl("put /app/greeting hello", "put /other/secret hidden");
    const page = await context.newPage();
    await page.goto(`${url}/console#/keys//app/greeting`);
    await page.locator(".user", { hasText: "app" }).waitFor();
    await node(page, "/app/greeting").waitFor();
    await page.getByRole("button", { name: "Edit" }).click();
    await page.getByRole("textbox", { name: "Value" }).fill("edited");
    await page.getByRole("button", { name: "Save" }).click();
    await page.locator("main pre", { hasText: "edited" }).waitFor();
    assert.equal(await ctl("get /app/greeting --print-value-only"), "edited\n");
    // The server rejects this user's WebSockets, so the watches and the history use gRPC-web.
    await ctl("put /app/greeting live", "put /app/new key");
    await page.locator("main pre", { hasText: "live" }).waitFor();
    await node(page, "/app/new").waitFor();
    await page.getByRole("button", { name: "History" }).click();
    await page.getByRole("cell", { name: "hello" }).waitFor();
    await screenshots(suite, page, "certificate");
    await page.getByRole("button", { name: "Log in" }).click();
    await logIn(page, "root", "secret");
    await node(page, "other/").waitFor();
    await page.getByRole("button", { name: "Log out" }).click();
    await page.locator(".user", { hasText: "app" }).waitFor();
  });

  await check(
    "mTLS: a certificate logs its user in, whose permissions the page follows",
    "app",
    certificateLogin,
  );

  await check(
    "mTLS: only a trusted origin can use the certificate",
    "root",
    async ({ context, url, ctl, pagePort }) => {
      const written = async (host: string): Promise<string> => {
        const page = await context.newPage();
        await page.goto(`http://${host}:${pagePort}/`);
        await page.evaluate(putInEveryWay(url));
        await page.close();
        const keys = await ctl("get --prefix '' --keys-only");
        await ctl("del --prefix ''");
        return keys.trim().split(/\s+/).join();
      };
      // As for a user who has the console open, the browser has already chosen the certificate.
      await (await context.newPage()).goto(`${url}/console`);
      assert.equal(await written("127.0.0.1"), "");
      assert.equal(await written("localhost"), "beacon,connect,fetch,form,grpc-web,no-referrer,socket");
      // With authentication, the JSON gateway accepts no certificate at all.
      await enableAuth(ctl);
      assert.equal(await written("127.0.0.1"), "");
      assert.equal(await written("localhost"), "connect,grpc-web");
    },
  );
}

async function certificateLogin({ context, url, ctl }: Site): Promise<void> {
  await ctl("put /app/greeting hello", "put /other/secret hidden");
  const page = await context.newPage();
  await page.goto(`${url}/console`);
  await node(page, "other/").waitFor();

  await enableAuth(ctl);
  await page.locator(".user", { hasText: "app" }).waitFor();
  await node(page, "/app/greeting").waitFor();
  assert.equal(await page.getByRole("dialog").count(), 0);

  await ctl("role grant-permission app --prefix read /other/");
  await node(page, "/other/secret").waitFor();
  await ctl("user delete app");
  await page.getByText("None of your roles has read permission.").waitFor();
}

/**
 * Returns a page script that tries one put by each way in which a page can send a request. The key names the
 * way.
 */
const putInEveryWay = (url: string): string => `(async (url) => {
  const json = (key) => JSON.stringify({ key: btoa(key) });
  const framed = (key) => new Uint8Array([0, 0, 0, 0, key.length + 2, 10, key.length, ...new TextEncoder().encode(key)]);
  const [gateway, rpc] = [url + "/v3/kv/put", url + "/etcdserverpb.KV/Put"];
  const post = (to, body, more) => fetch(to, { method: "POST", credentials: "include", body, ...more }).then((r) => r.text());
  const typed = (type) => ({ headers: { "content-type": type } });
  const frame = (properties) => document.body.appendChild(Object.assign(document.createElement("iframe"), properties));
  navigator.sendBeacon(gateway, json("beacon"));
  await Promise.allSettled([
    post(gateway, json("fetch"), { mode: "no-cors" }),
    post(gateway, json("no-referrer"), { mode: "no-cors", referrerPolicy: "no-referrer" }),
    post(rpc, json("connect"), typed("application/json")),
    post(rpc, framed("grpc-web"), typed("application/grpc-web+proto")),
    // A GET without CORS has no Origin header.
    fetch(rpc + "?connect=v1&encoding=json&message=" + encodeURIComponent(json("get")), { mode: "no-cors", credentials: "include" }),
    new Promise((resolve) => {
      const socket = new WebSocket(gateway.replace("http", "ws"));
      socket.onopen = () => socket.send(json("socket"));
      socket.onclose = resolve;
    }),
    new Promise((resolve) => {
      const target = frame({ name: "target" });
      const form = Object.assign(document.createElement("form"), { action: gateway, method: "POST", enctype: "text/plain", target: "target" });
      // The form sends name=value, and the padding of "form" in base64 supplies the sign.
      form.append(Object.assign(document.createElement("input"), { name: '{"key":"Zm9ybQ=', value: '"}' }));
      target.onload = resolve;
      document.body.appendChild(form).submit();
    }),
    new Promise((resolve) => {
      window.onmessage = resolve;
      const request = JSON.stringify({ method: "POST", mode: "no-cors", credentials: "include", body: json("sandbox") });
      frame({ sandbox: "allow-scripts", srcdoc: \`<script>fetch("\${gateway}", \${request}).finally(() => parent.postMessage("", "*"))</script>\` });
    }),
  ]);
})(${JSON.stringify(url)})`;

interface Site {
  readonly context: BrowserContext;
  readonly url: string;
  /** Serves an empty page. The server trusts it as `localhost`, but not as `127.0.0.1`. */
  readonly pagePort: number;
  /** Runs `etclite ctl` commands as root and returns their output. */
  ctl(...commands: string[]): Promise<string>;
}

const enableAuth = (ctl: Site["ctl"]) =>
  ctl(
    ...["user add root:secret", "user grant-role root root", "user add app --no-password", "role add app"],
    ...["role grant-permission app --prefix readwrite /app/", "user grant-role app app", "auth enable"],
  );

/** Runs `body` with a server that requires client certificates, and a browser that has the one of `user`. */
async function withSite(
  { binary, dir }: ConsoleSuite,
  user: string,
  body: (site: Site) => Promise<void>,
): Promise<void> {
  if (spawnSync("pk12util").error) skip("libnss3-tools is not installed");
  const home = mkdtempSync(join(dir, `mtls-${user}-`));
  mkdirSync(join(home, "profile", "Default"), { recursive: true });
  const env = { PATH: process.env["PATH"]!, HOME: home };
  const shell = async (script: string) =>
    (await mustExec("bash", ["-ec", script], { cwd: home, env })).stdout;
  const guide = new CodeBlocks("docs/operations/tls.md");
  // The options replace the password prompts.
  const install = guide
    .take("openssl pkcs12", "pk12util")
    .replaceAll("root.", `${user}.`)
    .replace("-export", "$& -passout pass:p")
    .replace("pk12util", "$& -W p -K ''");
  await shell(guide.take("openssl req -x509").replace("10.0.0.", "127.0.0.") + install);
  const [clientPort, pagePort] = [await freePort(), await freePort()];
  const url = `https://127.0.0.1:${clientPort}`;
  const flags = [
    ...[
      `--listen-client-urls=${url}`,
      `--advertise-client-urls=${url}`,
      `--cors=*,http://localhost:${pagePort}`,
    ],
    ...[
      `--cert-file=${home}/node1.crt`,
      `--key-file=${home}/node1.key`,
      `--trusted-ca-file=${home}/ca.crt`,
      "--client-cert-auth",
    ],
  ];
  const server = await ServerProcess.start({ binary, dir: home, clientPort, flags });
  const pages = createServer((_request, response) => response.end("<!doctype html><body>")).listen(
    pagePort,
    "127.0.0.1",
  );
  // This preference makes the choice that a user makes in the certificate prompt.
  const exceptions = { auto_select_certificate: { [`${url},*`]: { setting: { filters: [{}] } } } };
  writeFileSync(
    join(home, "profile", "Default", "Preferences"),
    JSON.stringify({ profile: { content_settings: { exceptions } } }),
  );
  const context = await chromium.launchPersistentContext(join(home, "profile"), { ...launchOptions(), env });
  const command = `'${binary}' ctl --endpoints ${url} --cacert ca.crt --cert root.crt --key root.key`;
  const ctl = (...commands: string[]) => shell(commands.map((words) => `${command} ${words}`).join("\n"));
  try {
    await server.logged(/ready to serve client requests/);
    await body({ context, url, pagePort, ctl });
  } finally {
    pages.close();
    await context.close();
    await server.stop();
  }
}

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, beforeEach, describe, it } from "node:test";
import { inspect } from "node:util";
import { nameResolver } from "../../runtime/dns/lookup-host.ts";
import { proxyFor } from "../../transport/http1/client/proxy.ts";
import { TestCa } from "../../transport/testing/test-ca.ts";
import { openTarget } from "../open-target.ts";
import { type BackupTarget, readAll } from "../target.ts";
import { setS3Variables, TestProxy, webIdentityResponse } from "../testing/aws-environment.ts";
import { errorResponse, SmallS3 } from "../testing/small-s3.ts";
import { listAll } from "../testing/target-suite.ts";

const ca = await TestCa.create();
const certificate = await ca.issue({
  commonName: "s3",
  dns: ["s3.test", "backups.s3.test"],
  ips: ["127.0.0.1", "10.1.2.3"],
});
const proxyCertificate = await ca.issue({ commonName: "proxy", ips: ["127.0.0.1"] });

describe("S3 client settings", () => {
  const [plain, secure] = [new SmallS3(), new SmallS3(certificate)];
  const [proxy, tlsProxy] = [new TestProxy(), new TestProxy(proxyCertificate)];
  const servers = [plain, secure, proxy, tlsProxy];
  const environment = { ...process.env };
  const dir = mkdtempSync(join(tmpdir(), "s3-settings-"));
  let count = 0;
  const write = (name: string, text: string): string => {
    writeFileSync(join(dir, name), text);
    return join(dir, name);
  };
  const caFile = write("ca.pem", ca.cert);
  const noKeys = { AWS_ACCESS_KEY_ID: undefined, AWS_SECRET_ACCESS_KEY: undefined };

  function open(variables: NodeJS.ProcessEnv, config = ""): Promise<BackupTarget> {
    setS3Variables({
      AWS_ACCESS_KEY_ID: "testkey",
      AWS_SECRET_ACCESS_KEY: "testsecret",
      // The SDK caches the configuration by path.
      AWS_CONFIG_FILE: write(`config-${++count}`, `[default]\n${config}\n`),
      AWS_SHARED_CREDENTIALS_FILE: join(dir, "none"),
      AWS_ENDPOINT_URL: `http://127.0.0.1:${plain.port}`,
      AWS_EC2_METADATA_DISABLED: "true",
      AWS_MAX_ATTEMPTS: "1",
      ...variables,
    });
    return openTarget("s3://backups");
  }

  async function roundTrip(target: BackupTarget): Promise<void> {
    const [name, content] = [`file-${++count}`, Buffer.alloc(200_000, count)];
    await target.create(name, [content], content.length);
    assert.ok(content.equals(await readAll(target, name)));
  }

  const failureOf = (target: Promise<BackupTarget>): Promise<string> =>
    target.then((opened) => listAll(opened)).then(() => assert.fail("no error"), inspect);

  before(() => Promise.all(servers.map((server) => server.start())));
  beforeEach(() => {
    for (const s3 of [plain, secure]) Object.assign(s3, { fault: () => undefined, accessKeyId: "testkey" });
    for (const { requests } of [proxy, tlsProxy]) requests.length = 0;
  });
  after(async () => {
    setS3Variables(environment);
    await Promise.all(servers.map((server) => server.close()));
    rmSync(dir, { recursive: true });
  });

  it("follows addressing_style", async () => {
    const variables = { AWS_ENDPOINT_URL: `http://s3.test:${plain.port}`, http_proxy: proxy.authority };
    for (const [config, url] of [
      ["", `http://s3.test:${plain.port}/backups/a`],
      ["s3 =\n  addressing_style = path", `http://s3.test:${plain.port}/backups/a`],
      ["s3 =\n  addressing_style = virtual", `http://backups.s3.test:${plain.port}/a`],
    ]) {
      await (await open(variables, config)).has("a");
      assert.equal(proxy.requests.pop(), `HEAD ${url}`);
    }
    await assert.rejects(open({}, "s3 =\n  addressing_style = dns"), /expected auto, path or virtual/);
  });

  it("resolves the endpoint's name with etclite's resolver, with and without TLS", async () => {
    const { addressesOf } = nameResolver;
    nameResolver.addressesOf = async (name) =>
      name === "s3.test" ? ["127.0.0.1"] : addressesOf.call(nameResolver, name);
    try {
      for (const AWS_ENDPOINT_URL of [`http://s3.test:${plain.port}`, `https://s3.test:${secure.port}`]) {
        await roundTrip(await open({ AWS_ENDPOINT_URL, AWS_CA_BUNDLE: caFile }));
      }
    } finally {
      nameResolver.addressesOf = addressesOf;
    }
  });

  it("signs for AWS_DEFAULT_REGION", async () => {
    let authorization = "";
    plain.fault = ({ headers }) => {
      authorization = headers.authorization!;
      return undefined;
    };
    await (await open({ AWS_DEFAULT_REGION: "eu-north-1" }, "region = us-west-2")).has("a");
    assert.match(authorization, /\/eu-north-1\/s3\//);
  });

  it("trusts AWS_CA_BUNDLE and ca_bundle, and no unknown CA", async () => {
    const AWS_ENDPOINT_URL = `https://127.0.0.1:${secure.port}`;
    await roundTrip(await open({ AWS_ENDPOINT_URL, AWS_CA_BUNDLE: caFile }, "ca_bundle = overridden"));
    await roundTrip(await open({ AWS_ENDPOINT_URL }, `ca_bundle = ${caFile}`));
    assert.match(await failureOf(open({ AWS_ENDPOINT_URL })), /certificate/i);
    await assert.rejects(open({ AWS_CA_BUNDLE: join(dir, "none") }), /CA bundle .* cannot be read/);
    await assert.rejects(open({ AWS_CA_BUNDLE: write("empty.pem", "") }), /no PEM certificate/);
  });

  for (const [scheme, via] of [
    ["http", proxy],
    ["https", tlsProxy],
  ] as const) {
    it(`reaches HTTP and HTTPS endpoints through an ${scheme} proxy`, async () => {
      const [url, config] = [`${scheme}://${via.authority}`, `ca_bundle = ${caFile}`];
      await roundTrip(
        await open({ AWS_ENDPOINT_URL: `http://s3.test:${plain.port}`, HTTP_PROXY: url }, config),
      );
      const tunnel = (host: string) =>
        open({ AWS_ENDPOINT_URL: `https://${host}:${secure.port}`, HTTPS_PROXY: url }, config);
      await roundTrip(await tunnel("s3.test"));
      assert.equal(via.requests.at(-1), `CONNECT s3.test:${secure.port}`);
      await roundTrip(await tunnel("10.1.2.3"));
      assert.match(await failureOf(tunnel("other.test")), /altnames|not valid for/i);
    });
  }

  it("bypasses the proxy for NO_PROXY", async () => {
    await roundTrip(await open({ HTTP_PROXY: "http://127.0.0.1:1", NO_PROXY: "example.com,127.0.0.1" }));
    for (const [no_proxy, host, isDirect] of [
      ["*", "s3.test", true],
      ["a.test, .S3.test", "bucket.s3.test", true],
      ["s3.test", "bucket.s3.test", true],
      ["s3.test", "nots3.test", false],
      ["s3.test:443", "s3.test", true],
      ["s3.test:9000", "s3.test", false],
      ["10.0.0.0/8", "10.1.2.3", true],
      ["10.0.0.0/8", "11.1.2.3", false],
      ["::1", "[::1]", true],
      [",", "s3.test", false],
    ] as const) {
      const selected = proxyFor({ https_proxy: "proxy:3128", no_proxy }, "https:", host, 443);
      assert.equal(selected === undefined, isDirect, `${host} with ${no_proxy}`);
    }
  });

  /**
   * `provide` changes the source to an access key ID. The first request after a rotation is HEAD, whose
   * errors have no code.
   */
  async function rotate(s3: SmallS3, provide: (id: string) => void, opened: () => Promise<BackupTarget>) {
    provide("testkey");
    const target = await opened();
    await roundTrip(target);
    s3.accessKeyId = "second";
    await assert.rejects(listAll(target), /403 AccessDenied/);
    provide("second");
    assert.equal(await target.has("none"), false);
    s3.accessKeyId = "third";
    provide("third");
    await roundTrip(target);
  }

  it("follows a rotated credentials file", async () => {
    const provide = (id: string) =>
      write("keys", `[default]\naws_access_key_id = ${id}\naws_secret_access_key = s\n`);
    await rotate(plain, provide, () => open({ ...noKeys, AWS_SHARED_CREDENTIALS_FILE: join(dir, "keys") }));
  });

  it("follows credential_process", async () => {
    const provide = (AccessKeyId: string) =>
      write("output", JSON.stringify({ Version: 1, AccessKeyId, SecretAccessKey: "s" }));
    await rotate(plain, provide, () => open(noKeys, `credential_process = cat "${join(dir, "output")}"`));
  });

  const webIdentity = {
    ...noKeys,
    AWS_ROLE_ARN: "arn:aws:iam::1:role/r",
    AWS_WEB_IDENTITY_TOKEN_FILE: join(dir, "jwt"),
  };

  it("follows a web identity token, and reaches STS with the same proxy and CA", async () => {
    secure.fault = ({ body }) => {
      const token = new URLSearchParams(body.toString()).get("WebIdentityToken");
      return token === null ? undefined : webIdentityResponse(token);
    };
    const route = { AWS_ENDPOINT_URL: `https://s3.test:${secure.port}`, https_proxy: proxy.authority };
    await rotate(
      secure,
      (id) => write("jwt", id),
      () => open({ ...webIdentity, ...route, AWS_CA_BUNDLE: caFile }),
    );
  });

  it("keeps credentials and proxy passwords out of errors", async () => {
    const keys = {
      AWS_ACCESS_KEY_ID: "HIDDENkey",
      AWS_SECRET_ACCESS_KEY: "HIDDEN/s",
      AWS_SESSION_TOKEN: "HIDDEN+token",
    };
    const wrongProxy = `http://${proxy.authority.replace("password", "HIDDEN")}`;
    write("jwt", "HIDDEN.jwt");
    plain.fault = ({ headers, body }) =>
      errorResponse(403, "Echo", `${JSON.stringify(headers)} ${body}`.replaceAll("&", " "));
    for (const [variables, config, expected] of [
      [{ ...keys, http_proxy: proxy.authority }, "", /403 Echo.*\[redacted\]/],
      [webIdentity, "", /no credentials: the token service responded 403/],
      [noKeys, "credential_process = echo HIDDEN && echo HIDDEN >&2 && exit 1", /no credentials/],
      [{ http_proxy: wrongProxy }, "", /responded 407/],
      [
        { https_proxy: wrongProxy, AWS_ENDPOINT_URL: "https://s3.test" },
        "",
        /tunnel to s3.test:443: status 407/,
      ],
      [{ http_proxy: "http://user:1/HIDDEN@proxy" }, "", /HTTP_PROXY is invalid/],
      [{ http_proxy: "socks5://user:HIDDEN@proxy" }, "", /HTTP_PROXY is invalid/],
      [{ AWS_ENDPOINT_URL: "http://user:HIDDEN@s3.test" }, "", /AWS_ENDPOINT_URL .* is invalid/],
    ] as const) {
      const failure = await failureOf(open(variables, config));
      assert.match(failure, expected);
      assert.doesNotMatch(failure, /HIDDEN|Basic [\w+/]{8}|Signature=[0-9a-f]/);
    }
    assert.doesNotMatch(await failureOf(openTarget("s3://key:HIDDEN/x@bucket")), /HIDDEN/);
  });
});

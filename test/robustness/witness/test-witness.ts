/**
 * The server that stores a witness in a test: etcd with TLS and a password, or SeaweedFS ("s3") or MinIO with
 * TLS.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { Agent } from "node:https";
import { join } from "node:path";
import { DeleteObjectCommand, GetObjectCommand, PutObjectCommand, S3Client } from "@aws-sdk/client-s3";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";
import { createBucket } from "../../e2e/backup/faulty-targets.ts";
import { Seaweed, s3Keys } from "../../e2e/backup/seaweed.ts";
import type { ClusterOptions } from "../../framework/cluster/cluster.ts";
import { ClusterMember, type Settings } from "../../framework/cluster/member.ts";
import { killOnExit, mustExec } from "../../framework/exec.ts";
import { httpGet } from "../../framework/http.ts";
import { freePort } from "../../framework/ports.ts";
import { PostgresLink } from "../../framework/postgres-link.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { tool } from "../../framework/tools.ts";

type WitnessKind = "etcd" | "s3" | "minio";

const objectOf = (key: string) => ({ Bucket: "backups", Key: key.slice(1) });

export class WitnessServer {
  readonly kind: WitnessKind;
  readonly #dir: string;
  #port = 0;
  #server: ClusterMember | Seaweed | ChildProcess | undefined;
  #keyCount = 0;
  readonly #links: PostgresLink[] = [];

  private constructor(kind: WitnessKind, dir: string) {
    this.kind = kind;
    this.#dir = dir;
  }

  static async start(kind: string, dir: string): Promise<WitnessServer> {
    if (kind !== "etcd" && kind !== "s3" && kind !== "minio")
      throw new Error(`unknown witness "${kind}", expected etcd, s3 or minio`);
    const server = new WitnessServer(kind, dir);
    const ca = await TestCa.create();
    const { cert, key } = await ca.issue({ commonName: "hub", ips: ["127.0.0.1"], keyType: "RSA" });
    mkdirSync(dir, { recursive: true });
    for (const [name, text] of Object.entries({ ca: ca.cert, cert, key, password: "its\n" }))
      writeFileSync(server.path(name), text);
    if (kind === "minio") await server.#startMinio();
    else await (kind === "s3" ? server.#startS3() : server.#startEtcd(await tool("etcd")));
    return server;
  }

  path(name: string): string {
    return join(this.#dir, name);
  }

  async #startS3(): Promise<void> {
    this.#port = await freePort();
    const tls = [`-s3.cert.file=${this.path("cert")}`, `-s3.key.file=${this.path("key")}`];
    this.#server = await Seaweed.start(this.#dir, [...tls, `-s3.port.https=${this.#port}`]);
    await createBucket(this.#server.s3Port);
  }

  /** Needs `minio` on the PATH. */
  async #startMinio(): Promise<void> {
    this.#port = await freePort();
    mkdirSync(this.path("data/backups"), { recursive: true });
    copyFileSync(this.path("cert"), this.path("public.crt"));
    copyFileSync(this.path("key"), this.path("private.key"));
    const env = {
      ...process.env,
      MINIO_ROOT_USER: s3Keys.accessKey,
      MINIO_ROOT_PASSWORD: s3Keys.secretKey,
      MINIO_UPDATE: "off",
      MINIO_BROWSER: "off",
    };
    const args = [
      "server",
      this.path("data"),
      `--certs-dir=${this.#dir}`,
      `--address=127.0.0.1:${this.#port}`,
    ];
    this.#server = spawn("minio", args, { env, stdio: "ignore" });
    killOnExit(this.#server);
    await eventually("MinIO starts", () => this.write("/started", "yes"), { retryOnError: true });
  }

  get #s3(): S3Client {
    return new S3Client({
      endpoint: `https://127.0.0.1:${this.#port}`,
      region: "us-east-1",
      forcePathStyle: true,
      credentials: { accessKeyId: s3Keys.accessKey, secretAccessKey: s3Keys.secretKey },
      requestHandler: { httpsAgent: new Agent({ ca: readFileSync(this.path("ca")) }) },
    });
  }

  async #startEtcd(binary: string): Promise<void> {
    this.#server = await ClusterMember.create("hub", { dir: this.#dir, binary, tls: { clients: true } });
    this.#port = this.#server.clientPort;
    const tls = [`--cert-file=${this.path("cert")}`, `--key-file=${this.path("key")}`];
    this.#server.start([`--initial-cluster=hub=${this.#server.peerUrl}`, ...tls]);
    await eventually("the witness's server starts", () => this.ctl("user", "add", "root:secret"), {
      retryOnError: true,
    });
    for (const command of [
      "user add site:its",
      "role add site",
      "role grant-permission site readwrite /witness/ --prefix",
      "user grant-role site site",
      "auth enable",
    ])
      await this.ctl(...command.split(" "));
  }

  /** Runs etcdctl as root, and returns its output. */
  async ctl(...args: string[]): Promise<string> {
    const flags = [`--endpoints=https://127.0.0.1:${this.#port}`, `--cacert=${this.path("ca")}`];
    const all = [...flags, "--user=root:secret", "--dial-timeout=30s", "--command-timeout=30s", ...args];
    return (await mustExec(await tool("etcdctl"), all, { env: cleanEnvironment() })).stdout;
  }

  /** Reads a witness's record behind its members' backs. */
  async read(key: string): Promise<string> {
    if (this.kind === "etcd") return (await this.ctl("get", key, "--print-value-only")).trimEnd();
    return (await this.#s3.send(new GetObjectCommand(objectOf(key)))).Body!.transformToString();
  }

  /** Overwrites or deletes it. */
  async write(key: string, value: string | undefined): Promise<void> {
    if (this.kind === "etcd")
      await (value === undefined ? this.ctl("del", key) : this.ctl("put", key, value));
    else if (value === undefined) await this.#s3.send(new DeleteObjectCommand(objectOf(key)));
    else await this.#s3.send(new PutObjectCommand({ ...objectOf(key), Body: value }));
  }

  /**
   * Returns a witness with a new key, for the members `n1` and `n2`, each `delayMs` away in each direction.
   */
  async newWitness(delayMs = 25): Promise<TestWitness> {
    const key = `/witness/${++this.#keyCount}`;
    const open = () => PostgresLink.open({ port: this.#port });
    const links = [await open(), await open()];
    this.#links.push(...links);
    for (const { shape } of links) shape.delayMs = delayMs;
    const linkOf = (name: string) => links[name === "n1" ? 0 : 1]!;
    const urlOf = (name: string) => `https://127.0.0.1:${linkOf(name).port}`;
    const settingsFor = async (name: string): Promise<Settings> =>
      this.kind !== "etcd"
        ? { witness: `s3://backups${key}` }
        : {
            witness: urlOf(name) + key,
            "witness-cacert": this.path("ca"),
            "witness-user": "site",
            "witness-password-file": this.path("password"),
          };
    const envFor = async (name: string) => ({
      AWS_ENDPOINT_URL_S3: urlOf(name),
      AWS_CA_BUNDLE: this.path("ca"),
      AWS_ACCESS_KEY_ID: s3Keys.accessKey,
      AWS_SECRET_ACCESS_KEY: s3Keys.secretKey,
    });
    return { key, links, linkOf, options: { size: 2, settingsFor, envFor } };
  }

  async close(): Promise<void> {
    for (const link of this.#links) link.close();
    await this.#server?.kill();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

export interface TestWitness {
  readonly key: string;
  readonly links: readonly PostgresLink[];
  /** The member's connection to the witness. */
  linkOf(name: string): PostgresLink;
  readonly options: Pick<ClusterOptions, "size" | "envFor"> & {
    settingsFor(name: string): Promise<Settings>;
  };
}

/** Returns the value of `etclite_witness_NAME` on the port of a member's metrics. */
export async function witnessMetric(port: number, name: string): Promise<number> {
  const { body } = await httpGet(port, "/metrics");
  return Number(new RegExp(`^etclite_witness_${name}\\S* (\\S+)$`, "m").exec(body)?.[1]);
}

/** Waits until either of the members with these metrics ports could take over from the other. */
export function untilRedundant(ports: readonly number[]): Promise<void> {
  const isReady = async (port: number) =>
    (await witnessMetric(port, "can_take_over")) === 1 && (await witnessMetric(port, "solo")) === 0;
  return eventually(
    "either member could take over",
    async () => (await Promise.all(ports.map(isReady))).every(Boolean),
    { retryOnError: true, timeoutMs: 60_000 },
  );
}

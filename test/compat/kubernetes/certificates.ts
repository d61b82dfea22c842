/** Generates the files that kubeadm would: CAs, certificates, the service account key and kubeconfigs. */
import { generateKeyPairSync } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";

const names = { dns: ["localhost"], ips: ["127.0.0.1"] };

export interface Files {
  readonly dir: string;
  path(name: string): string;
}

/**
 * Creates two CAs, as kubeadm does: `etcd-ca` signs `etcd-server`, `etcd-peer` and `etcd-client`, and `ca`
 * signs `apiserver`, `admin`, `controllers` and `scheduler`. Each name has a .crt file and, except for the
 * CAs, a .key file.
 */
export async function createFiles(dir: string): Promise<Files> {
  mkdirSync(dir, { recursive: true });
  const path = (name: string): string => join(dir, name);
  const put = (name: string, text: string): void => writeFileSync(path(name), text, { mode: 0o600 });
  const cas = {
    "etcd-ca": await TestCa.create("etcd-ca"),
    ca: await TestCa.create("kubernetes"),
  };
  const issue = async (
    caName: keyof typeof cas,
    name: string,
    spec: Parameters<TestCa["issue"]>[0],
  ): Promise<void> => {
    const { cert, key } = await cas[caName].issue(spec);
    put(`${name}.crt`, cert);
    put(`${name}.key`, key);
  };
  for (const [name, { cert }] of Object.entries(cas)) put(`${name}.crt`, cert);
  await issue("etcd-ca", "etcd-server", { commonName: "kube-etcd", ...names });
  await issue("etcd-ca", "etcd-peer", { commonName: "kube-etcd-peer", ...names });
  const client = { usage: "client" } as const;
  await issue("etcd-ca", "etcd-client", { commonName: "kube-apiserver-etcd-client", ...client });
  await issue("ca", "apiserver", { commonName: "kube-apiserver", usage: "server", ...names });
  await issue("ca", "admin", { commonName: "admin", organization: "system:masters", ...client });
  await issue("ca", "controllers", { commonName: "system:kube-controller-manager", ...client });
  await issue("ca", "scheduler", { commonName: "system:kube-scheduler", ...client });
  const { privateKey, publicKey } = generateKeyPairSync("rsa", {
    modulusLength: 2048,
    publicKeyEncoding: { type: "spki", format: "pem" },
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
  });
  put("sa.key", privateKey);
  put("sa.pub", publicKey);
  return { dir, path };
}

/** Writes a kubeconfig for `user` and returns its path. */
export function writeKubeconfig(files: Files, user: string, url: string): string {
  const config = {
    apiVersion: "v1",
    kind: "Config",
    "current-context": "it",
    clusters: [{ name: "it", cluster: { server: url, "certificate-authority": files.path("ca.crt") } }],
    contexts: [{ name: "it", context: { cluster: "it", user } }],
    users: [
      {
        name: user,
        user: {
          "client-certificate": files.path(`${user}.crt`),
          "client-key": files.path(`${user}.key`),
        },
      },
    ],
  };
  const file = files.path(`${user}-${new URL(url).port}.kubeconfig`);
  writeFileSync(file, JSON.stringify(config)); // JSON is valid YAML
  return file;
}

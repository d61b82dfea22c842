/** Generates a CA, a server certificate and a client certificate for a local cluster. The CA's key is never stored. */
import { randomBytes, webcrypto, X509Certificate } from "node:crypto";
import { readFile, rm, writeFile } from "node:fs/promises";
import { resolve } from "node:path";
import { nodeDisk } from "../../lib/runtime/disk.ts";
import { loadX509 } from "../../transport/tls/load-x509.ts";

const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;
const dayMs = 86_400_000;
/** macOS rejects server certificates that are valid for more than 825 days. */
const validityMs = 800 * dayMs;

/** The paths of the PEM files. */
export interface GeneratedFiles {
  readonly caFile: string;
  readonly server: { readonly certFile: string; readonly keyFile: string };
  readonly client: { readonly certFile: string; readonly keyFile: string };
}

/** Writes the files to `dir`, unless it has a set that is valid for at least 30 more days. Rejects with the system error. */
export async function generateCertificates(dir: string): Promise<GeneratedFiles> {
  const pair = (name: string) => ({
    certFile: resolve(dir, `${name}.pem`),
    keyFile: resolve(dir, `${name}-key.pem`),
  });
  const files = { caFile: resolve(dir, "ca.pem"), server: pair("server"), client: pair("client") };
  const expiresMs = await readFile(files.caFile)
    .then((pem) => Date.parse(new X509Certificate(pem).validTo))
    .catch(() => 0);
  if (expiresMs > Date.now() + 30 * dayMs) return files;

  await nodeDisk.makeDir(dir);
  // The CA's file is written last, so that it exists only if the set is complete.
  await rm(files.caFile, { force: true });
  const x509 = await loadX509();
  const newKeys = () => webcrypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
  const ca = { keys: await newKeys(), name: `CN=etclite development CA ${randomBytes(4).toString("hex")}` };
  const issue = async (
    subject: string,
    publicKey: webcrypto.CryptoKey,
    extensions: InstanceType<typeof x509.Extension>[],
  ) => {
    const certificate = await x509.X509CertificateGenerator.create({
      serialNumber: `40${randomBytes(15).toString("hex")}`,
      subject,
      issuer: ca.name,
      notBefore: new Date(Date.now() - dayMs),
      notAfter: new Date(Date.now() + validityMs),
      signingAlgorithm: algorithm,
      publicKey,
      signingKey: ca.keys.privateKey,
      extensions: [
        ...extensions,
        // Python's default verification requires the key identifiers.
        await x509.SubjectKeyIdentifierExtension.create(publicKey),
        await x509.AuthorityKeyIdentifierExtension.create(ca.keys.publicKey),
      ],
    });
    return `${certificate.toString("pem")}\n`;
  };
  const hosts = new x509.SubjectAlternativeNameExtension([
    { type: "dns", value: "localhost" },
    { type: "ip", value: "127.0.0.1" },
  ]);
  for (const [{ certFile, keyFile }, subject, usage, more] of [
    [files.server, "CN=localhost", x509.ExtendedKeyUsage.serverAuth, [hosts]],
    [files.client, "CN=root", x509.ExtendedKeyUsage.clientAuth, []],
  ] as const) {
    const { publicKey, privateKey } = await newKeys();
    const extensions = [
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([usage]),
      ...more,
    ];
    await writeFile(certFile, await issue(subject, publicKey, extensions));
    const pkcs8 = await webcrypto.subtle.exportKey("pkcs8", privateKey);
    await writeFile(keyFile, `${x509.PemConverter.encode(pkcs8, "PRIVATE KEY")}\n`, { mode: 0o600 });
  }
  const caExtensions = [
    new x509.BasicConstraintsExtension(true, 0, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
  ];
  await writeFile(files.caFile, await issue(ca.name, ca.keys.publicKey, caExtensions));
  return files;
}

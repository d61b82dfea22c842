/** TLS for the members of a `Cluster`. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";

/** Writes a CA and a P-256 certificate that all members use for clients and peers. */
export async function issueCertificate(dir: string) {
  const ca = await TestCa.create();
  const { cert, key } = await ca.issue({ ips: ["127.0.0.1"] });
  const write = (name: string, pem: string) => {
    writeFileSync(join(dir, name), pem);
    return join(dir, name);
  };
  const caFile = write("ca.crt", ca.cert);
  const certFile = write("member.crt", cert);
  const keyFile = write("member.key", key);
  const serverFlags = [
    `--cert-file=${certFile}`,
    `--key-file=${keyFile}`,
    `--peer-cert-file=${certFile}`,
    `--peer-key-file=${keyFile}`,
    `--peer-trusted-ca-file=${caFile}`,
  ];
  return { caFile, certFile, keyFile, serverFlags };
}

/** Issues the hosts' certificates into files that the running servers reload. */
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";
import type { Settings } from "./supervised-member.ts";

export class Certificates {
  readonly ca: TestCa;
  readonly #addresses: readonly string[];

  private constructor(authority: TestCa, addresses: readonly string[]) {
    this.ca = authority;
    this.#addresses = addresses;
  }

  /** `addresses` lists every address that a host may be assigned. */
  static async create(addresses: readonly string[]): Promise<Certificates> {
    return new Certificates(await TestCa.create("hosts"), addresses);
  }

  /**
   * Replaces the certificate in `dir`. `untilDays` is the expiry in days from now; a negative value issues an
   * expired certificate.
   */
  async issue(dir: string, untilDays = 365, commonName = "host"): Promise<void> {
    const ips = ["127.0.0.1", ...this.#addresses];
    const spec = { commonName, ips, fromDays: Math.min(-1, untilDays - 1), untilDays };
    const { cert, key } = await this.ca.issue(spec);
    mkdirSync(dir, { recursive: true });
    for (const [name, text] of [
      ["key.pem", key],
      ["cert.pem", cert],
      ["ca.pem", this.ca.cert],
    ] as const) {
      writeFileSync(join(dir, `${name}.new`), text, { mode: 0o600 });
      renameSync(join(dir, `${name}.new`), join(dir, name));
    }
  }

  async issueClient() {
    const { cert, key } = await this.ca.issue({ commonName: "client", usage: "client" });
    return { ca: this.ca.cert, cert, key };
  }

  /** TLS settings for a member. The client and peer ports use the same files. */
  static settingsOf(dir: string): Settings {
    const files = {
      "cert-file": join(dir, "cert.pem"),
      "key-file": join(dir, "key.pem"),
      "trusted-ca-file": caFile(dir),
      "client-cert-auth": true,
    };
    return { "client-transport-security": files, "peer-transport-security": files };
  }
}

export const caFile = (dir: string): string => join(dir, "ca.pem");

/** Certificates of a few machines, in files that running servers read again. */
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TestAuthority } from "../../../src/transport/testing/make-certificates.ts";
import type { Settings } from "./machine.ts";

export class Certificates {
  readonly authority: TestAuthority;
  readonly #addresses: readonly string[];

  private constructor(authority: TestAuthority, addresses: readonly string[]) {
    this.authority = authority;
    this.#addresses = addresses;
  }

  /** `addresses` are all that a machine may ever have. */
  static async make(addresses: readonly string[]): Promise<Certificates> {
    return new Certificates(await TestAuthority.make("machines"), addresses);
  }

  /** Puts a new certificate in the place of a machine's last one. Days from now; negative for one that has ended. */
  async issue(dir: string, untilDays = 365, commonName = "machine"): Promise<void> {
    const ips = ["127.0.0.1", ...this.#addresses];
    const spec = { commonName, ips, fromDays: Math.min(-1, untilDays - 1), untilDays };
    const { cert, key } = await this.authority.issue(spec);
    mkdirSync(dir, { recursive: true });
    for (const [name, text] of [
      ["key.pem", key],
      ["cert.pem", cert],
      ["ca.pem", this.authority.cert],
    ] as const) {
      writeFileSync(join(dir, `${name}.new`), text, { mode: 0o600 });
      renameSync(join(dir, `${name}.new`), join(dir, name));
    }
  }

  /** What a client shows. */
  async ofClient() {
    const { cert, key } = await this.authority.issue({ commonName: "client", usage: "client" });
    return { ca: this.authority.cert, cert, key };
  }

  /** Both ports use the same files. */
  static settingsOf(dir: string): Settings {
    const files = {
      "cert-file": join(dir, "cert.pem"),
      "key-file": join(dir, "key.pem"),
      "trusted-ca-file": authorityFile(dir),
      "client-cert-auth": true,
    };
    return { "client-transport-security": files, "peer-transport-security": files };
  }
}

export const authorityFile = (dir: string): string => join(dir, "ca.pem");

/** Generates an archive's licence notices and its CycloneDX software bill of materials. */
import { createHash } from "node:crypto";
import type { Component } from "./components.ts";
import type { Version } from "./version.ts";

export function licences(components: readonly Component[]): string {
  const parts = components.map(
    ({ name, version, licence, text }) => `${name} ${version} (${licence})\n\n${text}`,
  );
  const line = `\n\n${"-".repeat(80)}\n\n`;
  return `Third-party components of etclite and their licences. For etclite's own licence, see LICENSE.${line}${parts.join(line)}\n`;
}

export function billOfMaterials(version: Version, target: string, components: readonly Component[]): string {
  const seed = createHash("sha256").update(`${version.commit} ${target}`).digest("hex");
  return `${JSON.stringify(
    {
      bomFormat: "CycloneDX",
      specVersion: "1.5",
      serialNumber: `urn:uuid:${uuid(seed)}`,
      version: 1,
      metadata: {
        timestamp: version.date.toISOString(),
        component: {
          type: "application",
          name: "etclite",
          version: version.name,
          licenses: [{ license: { id: "Apache-2.0" } }],
        },
      },
      components: components.map(({ name, version, licence, purl, sha512 }) => ({
        type: name === "bun" ? "platform" : "library",
        name,
        version,
        purl,
        licenses: [{ expression: licence }],
        ...(sha512 === undefined
          ? {}
          : { hashes: [{ alg: "SHA-512", content: Buffer.from(sha512, "base64").toString("hex") }] }),
      })),
    },
    undefined,
    2,
  )}\n`;
}

/** Formats a version 8 (custom) UUID, so that the same build always gets the same one. */
function uuid(hex: string): string {
  const digits = `${hex.slice(0, 12)}8${hex.slice(13, 16)}8${hex.slice(17, 32)}`;
  return digits.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, "$1-$2-$3-$4-$5");
}

/**
 * The C library for the container image, taken from Debian's libc6 package and pinned by checksum.
 *
 * Bun's glibc executables need no other library, and glibc resolves names the way users expect; its musl
 * executables also need a C++ library. To update the pin, run `apt-get download --print-uris libc6` on Debian
 * 13, which prints the file name and checksum.
 */
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, posix } from "node:path";
// Node and Deno find no named export in this CommonJS bundle.
import xz from "xz-decompress";
import { readAr } from "./ar.ts";
import { root } from "./paths.ts";
import { type Entry, file, link, readTar } from "./tar.ts";

/** A CPU architecture, as named by both Debian and Go. */
export type Architecture = "amd64" | "arm64";

export const libcVersion = "2.41-12+deb13u6";
const sha256: Readonly<Record<Architecture, string>> = {
  amd64: "e9bb3497fa0def62266ef6300d07ce830ef52d52922352723417d3719ef87f0e",
  arm64: "ebcfd639bfc151e63d4826ea573aebc2a1cda2e0558b544fe712ea0fbd58ac30",
};
/** Debian's mirrors carry only the latest versions; the snapshot archive has all of them. */
const sources = [
  "http://deb.debian.org/debian-security/pool/updates/main/g/glibc",
  "http://deb.debian.org/debian/pool/main/g/glibc",
  "https://snapshot.debian.org/archive/debian-security/20261222T000000Z/pool/updates/main/g/glibc",
];
const wanted = /^usr\/lib\/[^/]+\/(ld-linux[^/]*|lib(c|dl|m|pthread)\.so\.\d)$/;

/**
 * Returns the library's files, its licence, and the dpkg status entry by which vulnerability scanners detect
 * it.
 */
export async function libc(architecture: Architecture): Promise<Entry[]> {
  const parts = readAr(await download(`libc6_${libcVersion}_${architecture}.deb`, sha256[architecture]));
  const data = await tarOf(parts, "data.tar.xz");
  const control = (await tarOf(parts, "control.tar.xz")).get("control")?.data;
  const copyright = data.get("usr/share/doc/libc6/copyright");
  const files = [...data.values()].filter(({ path }) => wanted.test(path));
  const loader = files.find(({ path }) => path.includes("/ld-linux"));
  if (!control || !copyright || !loader)
    throw new Error(`libc6 for ${architecture} is missing files that the image needs`);
  // The loader directory that executables refer to: /lib64 on x86-64 and /lib on arm64.
  const lib = architecture === "amd64" ? "lib64" : "lib";
  const named = `usr/${lib}/${posix.basename(loader.path)}`;
  return [
    ...files,
    link("lib", "usr/lib"),
    ...(lib === "lib64" ? [link("lib64", "usr/lib64")] : []),
    link(named, posix.relative(`usr/${lib}`, loader.path)),
    copyright,
    file(
      "usr/share/doc/libc6/SOURCE",
      `Source code: https://snapshot.debian.org/package/glibc/${libcVersion}/\n`,
    ),
    file("var/lib/dpkg/status.d/libc6", control),
  ];
}

async function tarOf(parts: ReadonlyMap<string, Buffer>, name: string): Promise<Map<string, Entry>> {
  const part = parts.get(name);
  if (part === undefined) throw new Error(`the Debian package is missing ${name}`);
  const stream = new xz.XzReadableStream(new Blob([new Uint8Array(part)]).stream());
  return readTar(new Uint8Array(await new Response(stream).arrayBuffer()));
}

/** Returns a package from the local cache, or from the first source whose copy has the `expected` SHA-256. */
async function download(name: string, expected: string): Promise<Buffer> {
  const cached = join(root, ".scratch", "packages", name);
  const hasExpectedHash = (bytes: Buffer) => createHash("sha256").update(bytes).digest("hex") === expected;
  if (existsSync(cached) && hasExpectedHash(readFileSync(cached))) return readFileSync(cached);
  const problems: string[] = [];
  for (const source of sources) {
    const url = `${source}/${encodeURIComponent(name)}`;
    try {
      const response = await fetch(url);
      const bytes = Buffer.from(await response.arrayBuffer());
      if (response.ok && hasExpectedHash(bytes)) {
        mkdirSync(join(cached, ".."), { recursive: true });
        writeFileSync(cached, bytes);
        return bytes;
      }
      problems.push(`${url}: ${response.ok ? "checksum mismatch" : response.status}`);
    } catch (error) {
      problems.push(`${url}: ${error instanceof Error ? error.message : error}`);
    }
  }
  throw new Error(`cannot download ${name}:\n  ${problems.join("\n  ")}`);
}

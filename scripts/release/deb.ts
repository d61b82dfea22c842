/**
 * Builds packages for Debian and Ubuntu: an `ar` archive with one tar file of contents and one of dpkg
 * metadata (see deb(5)). The service is set up the way Debian's own packages do it.
 *
 * Only the user may delete the server's data, so it is kept even when the package is purged.
 */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { writeAr } from "./ar.ts";
import type { Architecture } from "./libc.ts";
import { root } from "./paths.ts";
import { type Entry, file, link, writeTar } from "./tar.ts";
import type { Version } from "./version.ts";

const documents = "usr/share/doc/etclite";

/** `unpacked` holds the contents of the release archive for this architecture. */
export function buildDeb(
  version: Version,
  architecture: Architecture,
  unpacked: ReadonlyMap<string, Entry>,
): Buffer {
  const installed = contents(unpacked);
  const tar = (entries: readonly Entry[]) => gzipSync(writeTar(entries, version.date, "./"), { level: 9 });
  const parts = {
    "debian-binary": Buffer.from("2.0\n"),
    "control.tar.gz": tar(control(version, architecture, installed)),
    "data.tar.gz": tar(installed),
  };
  return writeAr(new Map(Object.entries(parts)), version.date);
}

function contents(unpacked: ReadonlyMap<string, Entry>): Entry[] {
  const entries: Entry[] = [
    file("etc/etclite/etclite.yml", settings),
    link("usr/bin/etcdctl", "etclite"),
    link("usr/bin/etcdutl", "etclite"),
  ];
  for (const entry of unpacked.values()) {
    if (entry.data === undefined) continue;
    const { path } = entry;
    if (path === "etcd") entries.push({ ...entry, path: "usr/bin/etclite" });
    else if (path === "etclite.service")
      entries.push(file(`usr/lib/systemd/system/${path}`, unit(entry.data)));
    else entries.push({ ...entry, path: `${documents}/${path === "LICENSE" ? "copyright" : path}` });
  }
  return entries;
}

/** Adapts the archive's systemd unit: drops the manual installation notes and uses /usr/bin. */
function unit(data: Uint8Array): string {
  const text = Buffer.from(data).toString();
  return text.slice(text.indexOf("[Unit]")).replace("/usr/local/bin/", "/usr/bin/");
}

const settings = `# Configuration of the etclite service. Restart the service after a change. For all settings, see
# /${documents}/etcd-config.example.yml
name: etclite
data-dir: /var/lib/etclite/data

# To serve clients on other hosts, use this host's address in both URLs.
listen-client-urls: http://localhost:2379
advertise-client-urls: http://localhost:2379
`;

function control(version: Version, architecture: Architecture, installed: readonly Entry[]): Entry[] {
  const files = installed.flatMap(({ path, data }) => (data === undefined ? [] : [{ path, data }]));
  const bytes = files.reduce((sum, { data }) => sum + data.length, 0);
  const md5 = (data: Uint8Array) => createHash("md5").update(data).digest("hex");
  const scripts = ["postinst", "prerm", "postrm"].map((name) =>
    file(name, readFileSync(join(root, "deploy/debian", name)), 0o755),
  );
  return [
    file("control", description(version, architecture, Math.ceil(bytes / 1024))),
    file("conffiles", "/etc/etclite/etclite.yml\n"),
    file("md5sums", files.map(({ path, data }) => `${md5(data)}  ${path}\n`).join("")),
    ...scripts,
  ];
}

const description = (version: Version, architecture: Architecture, kibibytes: number): string =>
  // A tilde sorts before everything, which makes a release candidate older than the release.
  `Package: etclite
Version: ${version.name.replace("-", "~")}
Architecture: ${architecture}
Maintainer: The authors of etclite <etclite@localhost>
Installed-Size: ${kibibytes}
Depends: libc6 (>= 2.17), passwd, init-system-helpers
Provides: etcd-client
Conflicts: etcd-client
Replaces: etcd-client
Section: database
Priority: optional
Description: drop-in etcd v3 in one executable
 A distributed, consistent key-value store that speaks etcd's protocols, accepts
 its flags and stores its data in SQLite. It includes etcdctl and etcdutl.
`;

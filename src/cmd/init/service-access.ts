/**
 * Gives the systemd service access to the paths and ports of a new configuration, which its sandbox would
 * otherwise deny.
 */
import { spawnSync } from "node:child_process";
import { chmod, chown, rm } from "node:fs/promises";
import { dirname, isAbsolute, resolve } from "node:path";
import type { Config } from "../../config/config.ts";
import { replaceFile } from "../../lib/disk.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { existingDir, existsBlocking } from "../../runtime/files/exists.ts";
import { isWithin, mountPointsOf, requireDisks, resolveLinks } from "../../runtime/files/mounts.ts";

/** As in deploy/systemd/etclite.service. */
export const service = {
  configFile: "/etc/etclite/etclite.yml",
  dataDir: "/var/lib/etclite/data",
  user: "etclite",
  writableDirs: ["/var/lib/etclite", "/var/log/etclite"],
  mountRecord: "/var/lib/etclite-mounts/list",
  /** `ProtectHome=`, `PrivateTmp=`, `PrivateDevices=` and `ProtectKernelTunables=`. */
  hiddenDirs: ["/home", "/root", "/run/user", "/tmp", "/var/tmp", "/dev", "/proc", "/sys"],
} as const;

const unitDirs = ["/etc/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"];
/**
 * deploy/debian/postrm knows this name. It sorts before the file of `systemctl edit`, which therefore takes
 * precedence.
 */
const dropIn = { dir: "/etc/systemd/system/etclite.service.d", name: "10-init.conf" };
const firstUnprivilegedPort = 1024;

export interface ServiceAccess {
  /**
   * The directories that the server writes to, apart from the unit's own and the backup's (backup-dir.ts).
   * Links are resolved.
   */
  readonly dirs: readonly string[];
  /** The lines of the drop-in's `[Service]` section. */
  readonly settings: readonly string[];
}

export const isUnitInstalled = (): boolean =>
  unitDirs.some((dir) => existsBlocking(`${dir}/etclite.service`));

/** Undefined unless the user exists, and this process can give it files. */
export function serviceUserId(flag: "-u" | "-g" = "-u"): number | undefined {
  const { status, stdout } = spawnSync("id", [flag, service.user], { encoding: "utf8" });
  return status === 0 && process.getuid?.() === 0 ? Number(stdout) : undefined;
}

/**
 * Changes nothing.
 * @throws Error with a remedy if no drop-in can make a path usable.
 */
export async function planServiceAccess(config: Config): Promise<ServiceAccess> {
  for (const file of filesOf(config)) {
    await resolveVisible(file);
    if (existsBlocking(file)) requirePermission(file, "read");
  }

  const dirs: string[] = [];
  const writable = new Set<string>();
  const ownDirs = await Promise.all(service.writableDirs.map((dir) => resolveLinks(dir)));
  for (const given of writtenDirsOf(config)) {
    const dir = await resolveVisible(given);
    if (ownDirs.some((own) => isWithin(dir, own))) continue;

    await requireDisks([given]);
    const existing = await existingDir(dir);
    requirePermission(existing, existing === dir ? "write to" : "enter");
    if (given !== config.backupTo) dirs.push(dir);
    // systemd would bind a directory below a mount point, and the service would then keep a disk that the
    // host has unmounted.
    writable.add((await mountPointsOf(dir)).at(-1) ?? dir);
  }

  // Without the dash, the service would not start while a disk is missing.
  const settings = [...writable].map((dir) => `ReadWritePaths=${quoteForUnit(`-${dir}`)}`);
  if (usesPrivilegedPort(config))
    settings.push("CapabilityBoundingSet=CAP_NET_BIND_SERVICE", "AmbientCapabilities=CAP_NET_BIND_SERVICE");
  return { dirs, settings };
}

/**
 * Creates the missing directories, and replaces the drop-in of an earlier configuration. Resolves with lines
 * for the user.
 */
export async function grantServiceAccess({ dirs, settings }: ServiceAccess): Promise<string[]> {
  const notes: string[] = [];
  for (const dir of dirs) {
    if (existsBlocking(dir)) continue;
    await makeServiceDir(dir);
    notes.push(await describeCreated(dir));
  }

  // The disks of an earlier member must not delay this one.
  await rm(service.mountRecord, { force: true });

  const path = `${dropIn.dir}/${dropIn.name}`;
  if (settings.length === 0 && !existsBlocking(path)) return notes;
  if (settings.length === 0) await rm(path);
  else {
    await writeDropIn(settings);
    notes.push(`Wrote ${path}, which gives the service access to its directories and ports.`);
  }

  const isSystemdRunning = existsBlocking("/run/systemd/system");
  if (isSystemdRunning && spawnSync("systemctl", ["daemon-reload"]).status !== 0)
    notes.push("Failed to reload systemd. Run: systemctl daemon-reload");
  return notes;
}

export async function describeCreated(dir: string): Promise<string> {
  // Only Linux has a table of mounts.
  if (process.platform !== "linux") return `Created ${dir}.`;

  const disk = (await mountPointsOf(dir)).at(-1);
  return `Created ${dir} on ${disk === undefined ? "the root file system" : `the disk at ${disk}`}.`;
}

/** Quotes one item of a list. `%` would begin a specifier. @see systemd.syntax(7). */
const quoteForUnit = (text: string): string => `"${text.replace(/["\\]/g, "\\$&").replaceAll("%", "%%")}"`;

function writtenDirsOf({ dataDir, walDir, backupTo, auditLog, logging }: Config): string[] {
  const logFiles = [auditLog, ...logging.outputs].map((output) => output.replace(/^file:\/\//, ""));
  const logDirs = logFiles.filter((file) => !/^\/(dev|proc)\//.test(file)).map((file) => dirname(file));
  // A relative path is in the service's working directory.
  return [dataDir, walDir, backupTo, ...logDirs].filter((dir) => isAbsolute(dir));
}

/** The keys, certificates and password files that the server reads. */
function filesOf(config: Config): string[] {
  const paths = Object.entries(config).flatMap(([key, value]) =>
    key.endsWith("File") ? [String(value)] : [],
  );
  return paths.filter((path) => isAbsolute(path));
}

function usesPrivilegedPort(config: Config): boolean {
  const { listenClientUrls, listenClientHttpUrls, listenPeerUrls, listenMetricsUrls } = config;
  const urls = [...listenClientUrls, ...listenClientHttpUrls, ...listenPeerUrls, ...listenMetricsUrls];
  return urls.some(({ port }) => Number(port) > 0 && Number(port) < firstUnprivilegedPort);
}

/**
 * Resolves the links in `path`. @throws Error if the service cannot see the path, or a unit cannot name it.
 */
async function resolveVisible(path: string): Promise<string> {
  const real = await resolveLinks(path);
  if (/\p{Cc}/u.test(real))
    throw new Error(`${JSON.stringify(real)} has a control character: choose another path`);

  const hidden = service.hiddenDirs.find((dir) => isWithin(resolve(path), dir) || isWithin(real, dir));
  if (hidden === undefined) return real;
  throw new Error(
    `the service cannot use ${path}, because its sandbox hides ${hidden}: choose a path elsewhere, such as below /srv or /mnt, ` +
      "or bind-mount the directory there",
  );
}

const testFlags = { read: "-r", "write to": "-w", enter: "-x" } as const;

/** Tests as the service's user, so that groups and ACLs count. Accepts the path if that is impossible. */
function requirePermission(path: string, action: keyof typeof testFlags): void {
  if (serviceUserId() === undefined) return;
  const user = [`--reuid=${service.user}`, `--regid=${serviceUserId("-g")}`, "--init-groups"];
  const { status, stderr } = spawnSync("setpriv", [...user, "test", testFlags[action], path]);
  if (status !== 1 || stderr.length > 0) return;

  throw new Error(
    `the user ${service.user} cannot ${action} ${path}: change its owner or mode, for example with ` +
      `\`chown ${service.user}: '${path}'\`, and check that the user can enter its parents`,
  );
}

/**
 * Creates `dir` for the service's user. Missing parents within the unit's own directories become that user's
 * too, and all users can enter the others.
 */
export async function makeServiceDir(dir: string): Promise<void> {
  const parent = dirname(dir);
  const isOwnParent = service.writableDirs.some((own) => isWithin(parent, own));
  if (isOwnParent && !existsBlocking(parent)) await makeServiceDir(parent);

  await makePublicDir(parent);
  await nodeDisk.makeDir(dir);

  const [userId, groupId] = [serviceUserId(), serviceUserId("-g")];
  // FAT and some network file systems fix the owner. The test that follows then decides.
  if (userId !== undefined && groupId !== undefined) await chown(dir, userId, groupId).catch(() => {});
  requirePermission(dir, "write to");
}

async function makePublicDir(dir: string): Promise<void> {
  if (existsBlocking(dir)) return;
  await makePublicDir(dirname(dir));
  await nodeDisk.makeDir(dir);
  await chmod(dir, 0o755);
}

async function writeDropIn(settings: readonly string[]): Promise<void> {
  const header =
    "# `etclite init` and `etclite join` replace this file. Add your own settings with `systemctl edit etclite`.";
  await makePublicDir(dropIn.dir);
  await replaceFile(nodeDisk, dropIn.dir, dropIn.name, [header, "[Service]", ...settings, ""].join("\n"));
  await chmod(`${dropIn.dir}/${dropIn.name}`, 0o644);
}

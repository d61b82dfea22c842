/**
 * Builds the tools that the slow suites need: etcd's binaries, h2spec and this repository's Go programs. Each
 * is built with the `go` on PATH from versions pinned in go.mod and go.sum. The output path contains a hash
 * of the sources, so any change triggers a rebuild.
 */
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { mustExec } from "./exec.ts";
import { repository, toolsDir } from "./paths.ts";

const goPackages = {
  age: ["age", "filippo.io/age/cmd/age"],
  etcd: ["etcd", "go.etcd.io/etcd/server/v3"],
  /** etcd 3.4.13, 3.5.16 and 3.6.6, whose data formats differ from those of later versions. */
  "etcd-3.4": ["etcd-3.4", "go.etcd.io/etcd"],
  "etcd-3.5": ["etcd-3.5", "go.etcd.io/etcd/server/v3"],
  "etcd-3.6": ["etcd-3.6", "go.etcd.io/etcd/server/v3"],
  etcdctl: ["etcd", "go.etcd.io/etcd/etcdctl/v3"],
  "etcdctl-3.5": ["etcdctl-3.5", "go.etcd.io/etcd/etcdctl/v3"],
  etcdutl: ["etcd", "go.etcd.io/etcd/etcdutl/v3"],
  "etcd-benchmark": ["etcd-benchmark", "go.etcd.io/etcd/v3/tools/benchmark"],
  h2spec: ["h2spec", "github.com/summerwind/h2spec/cmd/h2spec"],
  helm: ["helm", "helm.sh/helm/v4/cmd/helm"],
  /** kine 0.17.10 with SQLite, which requires a C compiler. */
  kine: ["kine", "github.com/k3s-io/kine"],
  "kube-apiserver": ["kubernetes", "k8s.io/kubernetes/cmd/kube-apiserver"],
  "kube-controller-manager": ["kubernetes", "k8s.io/kubernetes/cmd/kube-controller-manager"],
  "kube-scheduler": ["kubernetes", "k8s.io/kubernetes/cmd/kube-scheduler"],
  kubectl: ["kubernetes", "k8s.io/kubernetes/cmd/kubectl"],
  /** SeaweedFS, an S3 server. */
  weed: ["seaweedfs", "github.com/seaweedfs/seaweedfs/weed"],
  "kubeadm-etcd-member": ["kubernetes", "./etcd-member"],
} as const;

/** Kubernetes requires the latest Go release, which an older `go` downloads as a module. */
const goEnvironment = { ...process.env, GOTOOLCHAIN: "auto" };

/** As in etcd's releases, which need no C library and always use Go's resolver. */
const withoutCgo = { CGO_ENABLED: "0" };

export type ToolName = keyof typeof goPackages;

/** Returns the path of a tool, building it if necessary. Tools from the same Go module share a directory. */
export async function tool(name: ToolName): Promise<string> {
  const [set, pkg] = goPackages[name];
  const source = join(repository, "test", "tools", set);
  const dir = join(toolsDir, `${set}-${hashOf(source)}`);
  await build(source, pkg, join(dir, name), { flags: linkFlags(set), env: set === "etcd" ? withoutCgo : {} });
  return join(dir, name);
}

/** Returns the version of a k8s.io module that the go.mod in `test/tools/SET` pins, such as `v0.38.0`. */
export function kubernetesVersion(set = "kubernetes", module = "kubernetes"): string {
  const text = readFileSync(join(repository, "test", "tools", set, "go.mod"), "utf8");
  const match = new RegExp(`^(?:require |\t)k8s\\.io/${module} (v\\S+)`, "m").exec(text);
  if (!match) throw new Error(`test/tools/${set}/go.mod does not name a version of k8s.io/${module}`);
  return match[1] as string;
}

/** Kubernetes binaries get their version at link time and otherwise report v0.0.0. */
function linkFlags(set: string): string[] {
  if (set !== "kubernetes") return [];
  const version = kubernetesVersion();
  const [, major, minor] = /^v(\d+)\.(\d+)/.exec(version) ?? [];
  const values = { gitVersion: version, gitMajor: major, gitMinor: minor };
  const each = Object.entries(values).map(
    ([name, value]) => `-X k8s.io/component-base/version.${name}=${value}`,
  );
  return ["-ldflags", `-s -w ${each.join(" ")}`];
}

/**
 * Builds the tests of a k8s.io/apiserver package and returns the test binary and its working directory.
 * test/tools/kubernetes-storage replaces the embedded etcd, so the tests start the binary named by
 * ETCD_PROGRAM.
 */
export async function kubernetesStorageTests(
  name: string,
  pkg: string,
): Promise<{ binary: string; dir: string }> {
  const source = join(repository, "test", "tools", "kubernetes-storage");
  const binary = join(toolsDir, `kubernetes-storage-${hashOf(source)}`, `${name}.test`);
  const options = { cwd: source, env: goEnvironment, timeoutMs: 3_600_000 };
  if (!existsSync(binary)) {
    mkdirSync(join(binary, ".."), { recursive: true });
    console.error(`building the tests of k8s.io/apiserver/${pkg}`);
    const part = `${binary}.${process.pid}`;
    const args = [
      "test",
      "-c",
      "-vet=off",
      "-trimpath",
      "-ldflags=-s -w",
      "-o",
      part,
      `k8s.io/apiserver/${pkg}`,
    ];
    await mustExec("go", args, options);
    renameSync(part, binary);
  }
  const list = await mustExec("go", ["list", "-m", "-f", "{{.Dir}}", "k8s.io/apiserver"], options);
  return { binary, dir: join(list.stdout.trim(), pkg) };
}

/** Downloads a module required by the go.mod in `test/tools/SET` and returns its directory. */
export async function goModule(set: string, module: string): Promise<string> {
  const cwd = join(repository, "test", "tools", set);
  const found = await mustExec("go", ["mod", "download", "-json", module], { cwd, timeoutMs: 300_000 });
  return (JSON.parse(found.stdout) as { Dir: string }).Dir;
}

/**
 * Returns the path of `adya`, a checker for transaction histories. It is built with the `cargo` on PATH,
 * without its database drivers.
 */
export async function adya(): Promise<string> {
  const version = "0.1.0";
  const dir = join(toolsDir, `adya-${version}`);
  const binary = join(dir, "bin", "adya");
  if (!existsSync(binary)) {
    console.error(`building adya ${version}`);
    const part = `${dir}.${process.pid}`;
    const args = ["install", "adya", "--version", version, "--locked", "--no-default-features"];
    await mustExec("cargo", [...args, "--root", part], { timeoutMs: 1_800_000 });
    renameSync(part, dir); // atomic, so other processes never see a partial directory
  }
  return binary;
}

/**
 * Returns the path of a Maven Central jar such as `group:name:1.0`, downloading it with `mvn` if necessary.
 * @throws Error if its SHA-256 is not `sha256`.
 */
export async function mavenJar(artifact: string, sha256: string): Promise<string> {
  const [, name, version] = artifact.split(":");
  const file = join(toolsDir, `${name}-${version}.jar`);
  if (!existsSync(file)) {
    console.error(`fetching ${artifact}`);
    const part = `${file}.${process.pid}`;
    const goal = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy";
    const args = ["-q", "-B", goal, `-Dartifact=${artifact}`, `-DoutputDirectory=${part}`];
    await mustExec("mvn", args, { timeoutMs: 600_000 });
    renameSync(join(part, `${name}-${version}.jar`), file);
    rmSync(part, { recursive: true });
  }
  const found = createHash("sha256").update(readFileSync(file)).digest("hex");
  if (found !== sha256) throw new Error(`${file} has SHA-256 ${found}, expected ${sha256}`);
  return file;
}

/** Runs `fill` unless an earlier call has already populated `dir`. */
export async function prepareOnce(what: string, dir: string, fill: () => Promise<void>): Promise<void> {
  const marker = join(dir, "ready");
  if (existsSync(marker)) return;
  console.error(`preparing ${what}`);
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(toolsDir, { recursive: true });
  await fill();
  mkdirSync(marker);
}

/** Installs `packages` from conda-forge with micromamba, and returns the directory of their commands. */
export async function condaCommands(name: string, packages: readonly string[]): Promise<string> {
  const digest = createHash("sha256").update(packages.join()).digest("hex");
  const prefix = join(toolsDir, `${name}-${digest.slice(0, 12)}`);
  await prepareOnce(packages.join(", "), prefix, async () => {
    const args = ["create", "--yes", "--quiet", "--prefix", prefix, "--channel", "conda-forge"];
    await mustExec("micromamba", [...args, ...packages], { timeoutMs: 600_000 });
  });
  return join(prefix, "bin");
}

/** Returns the interpreter of a virtual environment with the packages that `source`/requirements.txt pins. */
export async function pythonEnvironment(name: string, source: string): Promise<string> {
  const dir = join(toolsDir, `${name}-${hashOf(source)}`);
  const python = join(dir, "bin", "python");
  await prepareOnce(name, dir, async () => {
    await mustExec("python3", ["-m", "venv", dir], { timeoutMs: 120_000 });
    const install = ["-m", "pip", "install", "--quiet", "-r", join(source, "requirements.txt")];
    await mustExec(python, install, { timeoutMs: 600_000 });
  });
  return python;
}

/** Returns a directory whose `node_modules` contains npm's etcd3. */
export async function etcd3Installation(): Promise<string> {
  const version = "1.1.2";
  const dir = join(toolsDir, `etcd3-${version}`);
  await prepareOnce("etcd3", dir, async () => {
    const flags = ["--no-audit", "--no-fund", "--ignore-scripts"];
    await mustExec("npm", ["install", "--prefix", dir, ...flags, `etcd3@${version}`], { timeoutMs: 300_000 });
  });
  return dir;
}

/** Returns the directory that contains etcd, etcdctl and etcdutl. */
export async function etcdDir(): Promise<string> {
  const etcd = await tool("etcd");
  await tool("etcdctl");
  await tool("etcdutl");
  return join(etcd, "..");
}

/** Builds the Go program whose main package and go.mod are in `dir` (relative to the repository). */
export async function buildGoBinary(dir: string): Promise<string> {
  const source = join(repository, dir);
  const target = join(toolsDir, `${dir.replaceAll(/[\\/]/g, "-")}-${hashOf(source)}`);
  await build(source, ".", target);
  return target;
}

/**
 * Builds the tests of a Go package into `binary`, unless that exists. `source` is the directory of the
 * go.mod.
 */
export async function buildGoTests(
  source: string,
  pkg: string,
  binary: string,
  more: readonly string[] = [],
): Promise<void> {
  if (existsSync(binary)) return;
  mkdirSync(join(binary, ".."), { recursive: true });
  console.error(`building the tests of ${pkg}`);
  const part = `${binary}.${process.pid}`;
  const args = ["test", "-c", "-vet=off", "-trimpath", "-ldflags=-s -w", ...more, "-o", part, pkg];
  await mustExec("go", args, { cwd: source, timeoutMs: 3_600_000 });
  renameSync(part, binary);
}

/** Builds that have been started, keyed by output path. */
const building = new Map<string, Promise<void>>();

interface BuildOptions {
  readonly flags?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

function build(source: string, pkg: string, target: string, options: BuildOptions = {}): Promise<void> {
  let built = building.get(target);
  if (built === undefined) {
    built = existsSync(target) ? Promise.resolve() : runBuild(source, pkg, target, options);
    building.set(target, built);
  }
  return built;
}

async function runBuild(source: string, pkg: string, target: string, options: BuildOptions): Promise<void> {
  const { flags = [], env } = options;
  mkdirSync(join(target, ".."), { recursive: true });
  console.error(`building ${pkg === "." ? source : pkg}`);
  const part = `${target}.${process.pid}`;
  const args = ["build", "-trimpath", ...flags, "-o", part, pkg];
  await mustExec("go", args, { cwd: source, env: { ...goEnvironment, ...env }, timeoutMs: 3_600_000 });
  renameSync(part, target); // atomic, so other processes never see a partial file
}

/** Returns a 12-digit hexadecimal hash of the source files in `dir`. */
export function hashOf(dir: string): string {
  const hash = createHash("sha256");
  for (const name of readdirSync(dir, { recursive: true, encoding: "utf8" }).sort()) {
    if (!/\.(go|mod|sum|txt|xml|java)$/.test(name)) continue;
    hash.update(`${name}\0`).update(readFileSync(join(dir, name)));
  }
  return hash.digest("hex").slice(0, 12);
}

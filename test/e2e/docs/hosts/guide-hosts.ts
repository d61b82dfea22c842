/** The hosts of one check. */
import assert from "node:assert/strict";
import { chmodSync, mkdtempSync } from "node:fs";
import { join } from "node:path";
import { CodeBlocks } from "../../../framework/document-session.ts";
import { Host, type HostOptions } from "../../../framework/hosts/host.ts";
import { assertNothingLost, Ledger, revisionsOf } from "../../../framework/ledger.ts";

export const production = new CodeBlocks("docs/operations/production-deployment.md");
export const clustering = new CodeBlocks("docs/operations/clustering.md");
export const tls = new CodeBlocks("docs/operations/tls.md");
export const ready = "etclite ctl status --wait 1m";

export class GuideHosts {
  /** The members' hosts. */
  readonly hosts: Host[] = [];
  readonly #all: Host[] = [];
  readonly #options: HostOptions;

  /** The hosts share one directory, as /mnt. */
  constructor(dir: string, commandsDir: string) {
    const share = mkdtempSync(join(dir, "share-"));
    chmodSync(share, 0o777);
    this.#options = { parentDir: dir, commandsDir, mounts: { "/mnt": share }, diskBytes: 256 * 1024 * 1024 };
  }

  async host(number: number): Promise<Host> {
    const host = await Host.create(number, this.#options);
    this.#all.push(host);
    return host;
  }

  /** Kills the server, so that its peers see their connections close, and discards the host. */
  async destroy(host: Host): Promise<void> {
    if (!host.isOn) return;

    await host.run("systemctl kill etclite");
    await host.switchOff();
    await host.disk?.discard();
  }

  /** Follows the first section of the production guide, up to the start. */
  async configure(flags = ""): Promise<[Host, Host, Host]> {
    for (const number of [1, 2, 3]) this.hosts.push(await this.host(number));
    const token = await this.hosts[0]!.must(`${production.take("etclite init").trim()} ${flags}`);
    for (const host of this.hosts.slice(1)) await host.must(production.take("etclite join\n"), token);
    return this.hosts as [Host, Host, Host];
  }

  async start(flags?: string): Promise<[Host, Host, Host]> {
    const hosts = await this.configure(flags);
    await this.each(production.take("systemctl start"));
    assert.match(await hosts[0].must(production.take(`${ready}\n`)), /Any one member may stop/);
    return hosts;
  }

  async each(script: string, input?: string): Promise<void> {
    for (const host of this.hosts) await host.must(script, input);
  }

  /**
   * Runs `body` while a client writes with the current `ctl()`, and requires every acknowledged key
   * afterwards. Resolves with the failures.
   */
  async underWrites(client: Host, ctl: () => string, body: () => Promise<void>): Promise<string[]> {
    const ledger = new Ledger();
    const failures: string[] = [];
    let isDone = false;
    const write = async () => {
      for (let at = 0; !isDone; at++) {
        const key = `/app/w${at}`;
        const { status, stdout, stderr } = await client.run(`${ctl()} put ${key} v -w json`);
        if (status === 0) ledger.acknowledge(key, JSON.parse(stdout).header.revision);
        else failures.push(stderr);
      }
    };
    await Promise.all([write(), body().finally(() => (isDone = true))]);

    const json = await client.must(`${ctl()} get --prefix /app/w --keys-only -w json`);
    assert.ok(ledger.acknowledgedCount > 3 * failures.length, failures.join());
    assertNothingLost(revisionsOf(JSON.parse(json)), ledger.permanent);
    console.log(`${ledger.acknowledgedCount} writes succeeded, ${failures.length} failed`);
    return failures;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const host of this.#all) await this.destroy(host);
  }
}

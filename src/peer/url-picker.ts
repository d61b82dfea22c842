/** Picks one of a peer's URLs, staying with it until it fails. */
import { type EtcdUrl, parseEtcdUrl } from "../lib/etcd-url.ts";

/** Maximum URLs that are accepted from the network for one member. */
export const reportedUrlsMax = 16;

export class UrlPicker {
  /** The URLs from the membership and the configuration, followed by the reported ones. */
  #urls: EtcdUrl[];
  #listedCount: number;
  #picked = 0;

  /** @throws Error if `urls` is empty or contains an invalid URL. */
  constructor(urls: readonly string[]) {
    this.#urls = parse(urls);
    this.#listedCount = urls.length;
  }

  get urls(): readonly EtcdUrl[] {
    return this.#urls;
  }

  /** The URLs that only `report` has added. */
  get reported(): readonly string[] {
    return this.#urls.slice(this.#listedCount).map(({ href }) => href);
  }

  /** Replaces all URLs, including the reported ones. */
  update(urls: readonly string[]): void {
    this.#urls = parse(urls);
    this.#listedCount = urls.length;
    this.#picked = 0;
  }

  /**
   * Replaces the reported URLs, and returns those that are new. They are picked only after the listed ones
   * have failed. Only `https` URLs count, because the peer must prove that it is there.
   */
  report(urls: readonly string[]): string[] {
    const { href: pickedHref } = this.pick();
    const before = this.reported;

    const next = this.#urls.slice(0, this.#listedCount);
    for (const url of urls.flatMap(parseReported)) {
      const isFull = next.length >= this.#listedCount + reportedUrlsMax;
      if (!isFull && !next.some(({ href }) => href === url.href)) next.push(url);
    }

    this.#urls = next;
    const pickedAt = next.findIndex(({ href }) => href === pickedHref);
    this.#picked = Math.max(0, pickedAt);
    return this.reported.filter((url) => !before.includes(url));
  }

  pick(): EtcdUrl {
    return this.#urls[this.#picked]!;
  }

  /** Returns `urls` with the currently picked one first. */
  pickedFirst(urls: readonly string[]): readonly string[] {
    if (urls.length < 2) return urls;
    const { href } = this.pick();
    const rank = (url: string) => (parseEtcdUrl(url).href === href ? 0 : 1);
    return urls.toSorted((a, b) => rank(a) - rank(b));
  }

  /** Advances to the next URL, unless another caller has already moved past `url`. */
  unreachable(url: EtcdUrl): void {
    if (url.href === this.pick().href) this.#picked = (this.#picked + 1) % this.#urls.length;
  }
}

function parseReported(text: string): EtcdUrl[] {
  try {
    const url = parseEtcdUrl(text);
    return url.scheme === "https" ? [url] : [];
  } catch {
    return [];
  }
}

function parse(urls: readonly string[]): EtcdUrl[] {
  if (urls.length === 0) throw new Error("member has no peer URLs");
  return urls.map(parseEtcdUrl);
}

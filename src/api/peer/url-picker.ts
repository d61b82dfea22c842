/** Picks one of a peer's URLs, staying with it until it fails. */
import { type EtcdUrl, parseEtcdUrl } from "../../lib/etcd-url.ts";

export class UrlPicker {
  #urls: EtcdUrl[];
  #picked = 0;

  /** @throws Error if `urls` is empty or contains an invalid URL. */
  constructor(urls: readonly string[]) {
    this.#urls = parse(urls);
  }

  get urls(): readonly EtcdUrl[] {
    return this.#urls;
  }

  update(urls: readonly string[]): void {
    this.#urls = parse(urls);
    this.#picked = 0;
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
    if (url === this.pick()) this.#picked = (this.#picked + 1) % this.#urls.length;
  }
}

function parse(urls: readonly string[]): EtcdUrl[] {
  if (urls.length === 0) throw new Error("member has no peer URLs");
  return urls.map(parseEtcdUrl);
}

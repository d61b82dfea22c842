/** An in-memory backup target for tests. */
import { concatBytes } from "../../lib/bytes.ts";
import {
  type BackupContent,
  type BackupTarget,
  BackupTargetError,
  checkedContent,
  type ListedFile,
  NameTakenError,
} from "../target.ts";

export class MemoryTarget implements BackupTarget {
  readonly location = "memory";
  /** The stored files by name. Tests may modify them. */
  readonly files = new Map<string, Uint8Array>();
  #failure: { readonly part: string; readonly error: Error } | undefined;

  /** Makes each read of a file whose name includes `part` fail. Listings and other requests still work. */
  failReads(part: string, error: Error): void {
    this.#failure = { part, error };
  }

  async list(prefix = ""): Promise<readonly ListedFile[]> {
    const names = [...this.files.keys()].filter((name) => name.startsWith(prefix)).sort();
    return names.map((name) => ({ name, bytes: this.files.get(name)!.length }));
  }

  async *scan(prefix: string): AsyncGenerator<readonly ListedFile[], void, undefined> {
    const files = await this.list(prefix);
    for (let at = 0; at < files.length; at += 1000) yield files.slice(at, at + 1000);
  }

  async directories(): Promise<readonly string[]> {
    return [
      ...new Set([...this.files.keys()].flatMap((name) => name.split("/").slice(0, -1)[0] ?? [])),
    ].sort();
  }

  async *read(name: string): AsyncGenerator<Uint8Array, void, undefined> {
    if (this.#failure !== undefined && name.includes(this.#failure.part)) throw this.#failure.error;

    const bytes = this.files.get(name);
    if (bytes === undefined)
      throw new BackupTargetError(`memory: ${name} does not exist`, { isMissing: true });
    yield bytes;
  }

  async create(
    name: string,
    content: BackupContent,
    totalBytes: number,
    signal?: AbortSignal,
  ): Promise<void> {
    const chunks: Uint8Array[] = [];
    for await (const chunk of checkedContent(content, totalBytes, signal)) chunks.push(chunk);
    if (this.files.has(name)) throw new NameTakenError(this.location, name);
    this.files.set(name, concatBytes(chunks).slice());
  }

  async remove(name: string): Promise<void> {
    this.files.delete(name);
  }

  async has(name: string): Promise<boolean> {
    return this.files.has(name);
  }

  async removeUnfinished(): Promise<void> {}
}

/**
 * Rejects a file before a step of its import would exceed the memory. The costs are in bytes, and are
 * measured on Bun from the largest files of each shape that a cgroup admits.
 */
import { isAscii } from "node:buffer";
import { MiB } from "../../lib/scales.ts";
import { UnusableFileError } from "../../lib/unusable-file-error.ts";
import { encodingOf } from "../../lib/user-files.ts";
import { describeShortage, type SpareMemory } from "../../runtime/spare-memory.ts";
import { openMembersMax, surveyJson } from "./survey-json.ts";
import type { KeyBudget } from "./under-prefix.ts";

/** For each byte, while the bytes and their text exist together. The kernel needs a little for each too. */
const decodingCost = 2.05;
/** For each byte, once only the text is left. The runtime does not return all that it has freed. */
const textCost = 1.5;
/** For each character of an entry whose value cannot share the memory of the text. */
const copiedCost = 0.9;
/** The entry of a file, and its part of the plan. */
const keyCost = 425;
/** In addition, for a value that is a map or a list. */
const nestedCost = 400;
/** The part of `keyCost` that is allocated only after all files have been read. */
const plannedKeyCost = 255;
const yamlTokenCost = 205;
/** In addition, for the second entry of a key that gets a prefix. */
const renamedCost = 150;
/** For each byte of a key that has been joined from its parts. The runtime keeps some of their memory. */
const builtKeyCost = 2;
/** Walking a tree leaves garbage in proportion to its keys. */
const collectionIntervalBytes = 8 * MiB;

const utf8MarkBytes = 3;
const smallerFiles = "import smaller files one after the other, each with its own prefix, or add memory";

/** The `admit` methods are called in their order here, and throw `UnusableFileError`. */
export class FileBudget {
  readonly #name: string;
  readonly #memory: SpareMemory;
  /** What was spare before the file was read. */
  readonly #spareBytes: number;
  #fileBytes = 0;
  /** Further copies of the file, which add to the cost of every step. */
  #copyCount = 0;
  #admittedBytes = 0;

  /** @param earlierKeyCount The number of keys in the files that have been read before this one. */
  constructor(name: string, memory: SpareMemory, earlierKeyCount: number) {
    this.#name = name;
    this.#memory = memory;
    this.#spareBytes = Math.max(0, memory.bytes() - earlierKeyCount * plannedKeyCost);
  }

  /** Before the file is read. */
  admitSize(bytes: number, isPipe: boolean): void {
    this.#fileBytes = bytes;
    this.#copyCount = isPipe ? 1 : 0;
    this.#admit(this.#costOfFile(decodingCost));
  }

  /** Before the file is decoded. */
  admitBytes(bytes: Uint8Array): void {
    // One character beyond ASCII can double the size of the whole text.
    const isWidened = encodingOf(bytes) === "utf-8" && !isAscii(bytes.subarray(utf8MarkBytes));
    if (isWidened) this.#copyCount++;

    this.#fileBytes = bytes.length;
    this.#admit(this.#costOfFile(decodingCost));
    this.collectGarbage();
  }

  /** Before the text is parsed. */
  admitJson(text: string): void {
    const { entryCount, nestedCount, copiedLength } = surveyJson(text);
    const entriesCost = keyCost * entryCount + nestedCost * nestedCount + copiedCost * copiedLength;
    this.#admit(this.#costOfFile(textCost) + entriesCost);
    this.collectGarbage();
  }

  /** Instead of `admitJson`, if each leaf is a key. The parser holds the members of all open maps. */
  admitJsonTree(text: string): void {
    this.#admit(this.#costOfFile(textCost) + keyCost * openMembersMax(text));
    this.collectGarbage();
  }

  /** Before the text is parsed. */
  admitYaml(tokenCount: number): void {
    const bytes = this.#costOfFile(textCost) + yamlTokenCost * tokenCount;
    if (bytes > this.#spareBytes) {
      const problem = `as YAML, the file ${describeShortage(this.#spareBytes)}`;
      throw new UnusableFileError(this.#name, `${problem}: write it as JSON, which needs less`);
    }
    this.#admittedBytes = bytes;
  }

  /**
   * Admits keys below a prefix one by one. Their size is not that of the file: each repeats the names above
   * it, and an alias repeats a whole tree. `json` is the text, unless that is YAML.
   */
  forKeys(json: string | undefined): KeyBudget {
    let bytes = json === undefined ? this.#admittedBytes : this.#costOfFile(textCost);
    let uncollectedBytes = 0;
    const add = (more: number): void => {
      bytes += more;
      this.#admit(bytes);

      uncollectedBytes += more;
      if (uncollectedBytes < collectionIntervalBytes) return;
      this.#memory.makeRoom(uncollectedBytes);
      uncollectedBytes = 0;
    };

    // Without an escape or a character beyond ASCII, a value is a slice of the text.
    const mayCopy = json === undefined || /[\\\u0080-\uffff]/.test(json);
    return {
      admitList: () => {
        if (json !== undefined) this.admitJson(json);
        bytes = this.#admittedBytes;
      },
      admitRenamed: (keyBytes) => add(renamedCost + builtKeyCost * keyBytes),
      admitLeaf: (keyBytes, valueBytes) =>
        add(keyCost + builtKeyCost * keyBytes + (mayCopy ? valueBytes : 0)),
    };
  }

  /** The costs assume that the garbage of one step is gone before the next. */
  collectGarbage(): void {
    this.#memory.makeRoom(this.#admittedBytes);
  }

  #costOfFile(byteCost: number): number {
    return (byteCost + this.#copyCount) * this.#fileBytes;
  }

  #admit(bytes: number): void {
    if (bytes > this.#spareBytes) {
      const problem = `the file ${describeShortage(this.#spareBytes)}`;
      throw new UnusableFileError(this.#name, `${problem}: ${smallerFiles}`);
    }
    this.#admittedBytes = bytes;
  }
}

// Written by scripts/crc32c-kernel.ts, which has the source: `npm run gen`.

declare function atob(base64: string): string;

const base64 =
  "AGFzbQEAAAABhQABYAF/AAOCAAEABYQAAQEBAQeJAAIBbQIAAWYAAAr9AAH6AAIBfwF7A0AgAf0ABIAAIQIgASAB/QAEkAggAv1R/QsEkAggASAB/QAEsBMgAv1R/QsEsBMgASAB/QAEoBUgAv1R/QsEoBUgASAB/QAEsBggAv1R/QsEsBggASAB/QAEkBogAv1R/QsEkBogAUEQaiEBIAEgAEkNAAsL";

/** Returns the WebAssembly module of crc32c-fold.ts. */
export const kernelBytes = (): Uint8Array => Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));

/** The subset of bun:sqlite that etclite uses. Bun's own type declarations are not installed. */

declare module "bun:sqlite" {
  export class Database {
    constructor(
      file: string,
      options: { readonly?: boolean; readwrite?: boolean; create?: boolean } | number,
    );
    exec(sql: string): void;
    prepare(sql: string): import("./sqlite.ts").SqliteStatement;
    fileControl(operation: number, argument: number): number;
    close(throwOnError?: boolean): void;
  }
}

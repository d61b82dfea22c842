/**
 * Compact tables that describe protobuf messages (src/gen/tables). A table costs nothing until its message is
 * first encoded or decoded, whereas loading the generated descriptors and their runtime library adds 25 ms to
 * startup and uses 10 MiB. The server's messages have the same field names and types as the generated code.
 * The client's messages are plain objects (`plainTable`).
 */
import type { ScalarName } from "./scalars.ts";

export interface EnumTable {
  readonly kind: "enum";
  /** Enum values by name. */
  readonly numbers: Readonly<Record<string, number>>;
}

export type FieldType = ScalarName | EnumTable | MessageTable;

/**
 * One field, with its number and name from the .proto file. `label` is "repeated", "map" (keys are strings
 * and `type` is the value type), or the name of the enclosing oneof.
 */
export type FieldRow = readonly [number: number, name: string, type: FieldType, label?: string];

export interface MessageTable<Desc = unknown, Plain = unknown> {
  readonly kind: "message";
  readonly typeName: string;
  /** A function, so that a table can refer to tables that are declared later. */
  readonly rows: () => readonly FieldRow[];
  /** Whether messages use the field names of the .proto file. See `plainTable`. */
  readonly isPlain?: boolean;
  /**
   * For type inference only. `desc` is the generated descriptor type and `plain` is the plain-object type.
   */
  readonly desc?: Desc;
  readonly plain?: Plain;
}

export type MethodKind = "unary" | "client_streaming" | "server_streaming" | "bidi_streaming";

export type MethodRow = readonly [name: string, input: MessageTable, output: MessageTable, kind: MethodKind];

export interface ServiceTable<Plain = unknown> {
  readonly typeName: string;
  readonly rows: () => readonly MethodRow[];
  /**
   * For type inference only: the kind and the plain request and response types of each method.
   */
  readonly plain?: Plain;
}

/** The table of a message whose plain-object type is `T`. */
export type PlainTable<T> = MessageTable<unknown, T>;

/** A field descriptor derived from a `FieldRow`. */
export interface TableField {
  readonly number: number;
  /** The name in the .proto file. */
  readonly name: string;
  /** The name in TypeScript and JSON. Equal to `name` in plain messages. */
  readonly localName: string;
  readonly isRepeated: boolean;
  readonly isMap: boolean;
  /** Whether the field tracks presence: zero is an explicit value, and undefined means unset. */
  readonly hasPresence: boolean;
  /** The enclosing oneof, with its .proto and TypeScript names. Always undefined in plain messages. */
  readonly oneof: { readonly name: string; readonly localName: string } | undefined;
  /** Exactly one of `scalar`, `enum` and `message` is set. */
  readonly scalar: ScalarName | undefined;
  readonly enum: EnumTable | undefined;
  readonly message: MessageTable | undefined;
}

/** The fields of a message, sorted by field number. */
export interface Layout {
  readonly fields: readonly TableField[];
  readonly byNumber: ReadonlyMap<number, TableField>;
  /** Map fields by number. They are not among `fields`, because only the JSON writer handles them. */
  readonly maps: ReadonlyMap<number, TableField>;
  /** True if no field is a nested message. */
  readonly isFlat: boolean;
}

/** A method descriptor derived from a `MethodRow`. */
export interface TableMethod {
  readonly name: string;
  /** `/package.Service/Method`. */
  readonly path: string;
  readonly input: MessageTable;
  readonly output: MessageTable;
  readonly kind: MethodKind;
}

export const methodsOf = ({ typeName, rows }: ServiceTable): TableMethod[] =>
  rows().map(([name, input, output, kind]) => ({ name, path: `/${typeName}/${name}`, input, output, kind }));

const layouts = new WeakMap<MessageTable, Layout>();

export function layoutOf(table: MessageTable): Layout {
  let layout = layouts.get(table);
  if (layout === undefined) {
    const all = table.rows().map((row) => fieldOf(row, table.isPlain === true));
    const fields = all.filter(({ isMap }) => !isMap);
    const maps = new Map(all.filter(({ isMap }) => isMap).map((field) => [field.number, field]));
    const byNumber = new Map(fields.map((field) => [field.number, field]));
    layout = { fields, byNumber, maps, isFlat: all.every(({ message }) => !message) };
    layouts.set(table, layout);
  }
  return layout;
}

function fieldOf([number, name, type, label]: FieldRow, isPlain: boolean): TableField {
  const isScalar = typeof type === "string";
  const message = !isScalar && type.kind === "message" ? type : undefined;
  const isMap = label === "map";
  const isRepeated = isMap || label === "repeated";
  const oneof = isRepeated ? undefined : label;
  return {
    number,
    name,
    localName: isPlain ? name : camelCase(name),
    isRepeated,
    isMap,
    hasPresence: !isRepeated && (message !== undefined || oneof !== undefined),
    oneof: isPlain || oneof === undefined ? undefined : { name: oneof, localName: camelCase(oneof) },
    scalar: isScalar ? type : undefined,
    enum: !isScalar && type.kind === "enum" ? type : undefined,
    message: message && isPlain ? plainTable(message) : message,
  };
}

const plainTables = new WeakMap<MessageTable, MessageTable>();

/**
 * Returns the table for the plain-object form of a message. Its fields keep their .proto names, and the
 * members of a oneof become ordinary fields of which at most one is defined.
 */
export function plainTable(table: MessageTable): MessageTable {
  let plain = plainTables.get(table);
  if (plain === undefined) {
    plain = { ...table, isPlain: true };
    plainTables.set(table, plain);
  }
  return plain;
}

/** Converts `range_end` to `rangeEnd`. Names without an underscore are unchanged. */
const camelCase = (name: string): string =>
  name.replaceAll(/_(.)/g, (_, letter: string) => letter.toUpperCase());

/**
 * The input for encoding a client message: a plain object with the field names of the .proto file, all of
 * them optional.
 */
export type PlainInit<T> = T extends Uint8Array | string | number | bigint | boolean | undefined
  ? T
  : T extends readonly (infer E)[]
    ? readonly PlainInit<E>[]
    : { readonly [K in keyof T]?: PlainInit<T[K]> | undefined };

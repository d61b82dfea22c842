/**
 * What a server and a client need to know of a protobuf message, as small tables (src/gen/tables): they cost nothing until a
 * message is first read or written, where loading the generated descriptors and their library holds a start for 25 ms and
 * takes 10 MiB. The server's messages are those of the generated code: the same names, the same types. The client's are plain
 * objects (`plainTable`).
 */
import type { ScalarName } from "./scalars.ts";

export interface EnumTable {
  readonly kind: "enum";
  /** Numbers by their names. */
  readonly numbers: Readonly<Record<string, number>>;
}

export type FieldType = ScalarName | EnumTable | MessageTable;

/** Number and name as in the .proto file; "repeated", "map" (string keys; the type is that of the values), or the name of the oneof that it is in. */
export type FieldRow = readonly [number: number, name: string, type: FieldType, how?: string];

export interface MessageTable<Desc = unknown, Plain = unknown> {
  readonly kind: "message";
  readonly typeName: string;
  /** A function, so that tables may name those that come later. */
  readonly rows: () => readonly FieldRow[];
  /** The fields of its messages have the names of the .proto file: see `plainTable`. */
  readonly isPlain?: boolean;
  /** For the types only: the message as the generated code has it, and as a plain object (src/gen/plain). */
  readonly desc?: Desc;
  readonly plain?: Plain;
}

export type MethodKind = "unary" | "client_streaming" | "server_streaming" | "bidi_streaming";

export type MethodRow = readonly [name: string, input: MessageTable, output: MessageTable, kind: MethodKind];

export interface ServiceTable<Plain = unknown> {
  readonly typeName: string;
  readonly rows: () => readonly MethodRow[];
  /** For the types only: kind, request and response of each method, as plain objects (src/gen/plain). */
  readonly plain?: Plain;
}

/** A message whose plain objects are of type `T`. */
export type PlainTable<T> = MessageTable<unknown, T>;

/** A field, made from its row. */
export interface TableField {
  readonly number: number;
  /** As in the .proto file. */
  readonly name: string;
  /** As in TypeScript and in JSON. In plain messages it is `name`. */
  readonly localName: string;
  readonly isRepeated: boolean;
  readonly isMap: boolean;
  /** Whether a message says that it has the field, so that zero is a value and undefined is none. */
  readonly hasPresence: boolean;
  /** The oneof that it is in, by its names in the .proto file and in TypeScript. Plain messages have none. */
  readonly oneof: { readonly name: string; readonly localName: string } | undefined;
  /** One of these three. */
  readonly scalar: ScalarName | undefined;
  readonly enum: EnumTable | undefined;
  readonly message: MessageTable | undefined;
}

/** The fields of a message in order of their numbers. */
export interface Layout {
  readonly fields: readonly TableField[];
  readonly byNumber: ReadonlyMap<number, TableField>;
  /** Map fields by number. They are not among `fields`, because only the JSON writer handles them. */
  readonly maps: ReadonlyMap<number, TableField>;
  /** Whether none of them is a message. */
  readonly isFlat: boolean;
}

/** A method, made from its row. */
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

function fieldOf([number, name, type, how]: FieldRow, isPlain: boolean): TableField {
  const isScalar = typeof type === "string";
  const message = !isScalar && type.kind === "message" ? type : undefined;
  const isMap = how === "map";
  const isRepeated = isMap || how === "repeated";
  const oneof = isRepeated ? undefined : how;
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
 * The table of the same message as a plain object: its fields have the names of the .proto file, and the members of a oneof
 * are fields like others, which are undefined but for one.
 */
export function plainTable(table: MessageTable): MessageTable {
  let plain = plainTables.get(table);
  if (plain === undefined) {
    plain = { ...table, isPlain: true };
    plainTables.set(table, plain);
  }
  return plain;
}

/** `range_end` is rangeEnd; what has no underscore stays as it is. */
const camelCase = (name: string): string =>
  name.replaceAll(/_(.)/g, (_, letter: string) => letter.toUpperCase());

import { type DescMessage, ScalarType } from "@bufbuild/protobuf";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";

/**
 * Whether the generated code decodes a message as Go does. It differs when a field's wire type does not match
 * the schema, which Go and etclite treat as an unknown field. It also rejects tags longer than five bytes.
 */
export function decodesLikeGo(schema: DescMessage, bytes: Uint8Array): boolean {
  try {
    return hasOwnWireTypes(schema, bytes);
  } catch (error) {
    if (error instanceof Error && error.message.startsWith("illegal tag: varint overflows")) return false;
    throw error;
  }
}

function hasOwnWireTypes(schema: DescMessage, bytes: Uint8Array): boolean {
  const reader = new BinaryReader(bytes);
  while (reader.pos < reader.len) {
    const [number, wireType] = reader.tag();
    const field = schema.fields.find((known) => known.number === number);
    if (field === undefined) {
      reader.skip(wireType, number);
      continue;
    }
    const isLong =
      field.message !== undefined || field.scalar === ScalarType.BYTES || field.scalar === ScalarType.STRING;
    const isPacked = !isLong && field.fieldKind === "list" && wireType === WireType.LengthDelimited;
    if (!isPacked && wireType !== (isLong ? WireType.LengthDelimited : WireType.Varint)) return false;
    if (field.message === undefined) reader.skip(wireType, number);
    else if (!hasOwnWireTypes(field.message, reader.bytes())) return false;
  }
  return true;
}

/**
 * Lists the fields that can appear in a Raft log entry: every field of every message reachable from etcd's
 * InternalRaftRequest.
 */
import { type DescField, type DescMessage, ScalarType } from "@bufbuild/protobuf";
import { InternalRaftRequestSchema } from "../../src/codec/gen/etcdserverpb/raft_internal_pb.ts";

/**
 * Returns one sorted line per field, such as "etcdserverpb.PutRequest.lease = 3 int64". Requests named in
 * `without`, such as "leaseGrant", are omitted along with the messages that only they reference.
 */
export function logFields(without: ReadonlySet<string> = new Set()): string[] {
  const lines = new Map<DescMessage, string[]>();
  const walk = (desc: DescMessage): void => {
    if (lines.has(desc)) return;
    const fields = desc.fields.filter(
      ({ localName }) => desc !== InternalRaftRequestSchema || !without.has(localName),
    );
    lines.set(
      desc,
      fields.map((field) => `${desc.typeName}.${field.name} = ${field.number} ${typeOf(field)}`),
    );
    for (const { message } of fields) if (message) walk(message);
  };
  walk(InternalRaftRequestSchema);
  return [...lines.values()].flat().toSorted();
}

function typeOf({ fieldKind, scalar, message, enum: names }: DescField): string {
  const numbers = names?.values.map(({ name, number }) => `${name}=${number}`).join(",");
  return `${fieldKind === "list" ? "repeated " : ""}${message?.typeName ?? numbers ?? ScalarType[scalar!].toLowerCase()}`;
}

/**
 * Lists the fields that can appear in a Raft log entry: every field of every message reachable from etcd's
 * InternalRaftRequest.
 */
import { layoutOf, type MessageTable, type TableField } from "../../src/codec/message-table.ts";
import { InternalRaftRequestSchema } from "../../src/gen/tables/etcdserverpb/raft_internal.ts";

/**
 * Returns one sorted line per field, such as "etcdserverpb.PutRequest.lease = 3 int64". Requests named in
 * `without`, such as "leaseGrant", are omitted along with the messages that only they reference.
 */
export function logFields(without: ReadonlySet<string> = new Set()): string[] {
  const lines = new Map<MessageTable, string[]>();
  const walk = (table: MessageTable): void => {
    if (lines.has(table)) return;
    const fields = layoutOf(table).fields.filter(
      ({ localName }) => table !== InternalRaftRequestSchema || !without.has(localName),
    );
    lines.set(
      table,
      fields.map((field) => `${table.typeName}.${field.name} = ${field.number} ${typeOf(field)}`),
    );
    for (const { message } of fields) if (message) walk(message);
  };
  walk(InternalRaftRequestSchema);
  return [...lines.values()].flat().toSorted();
}

function typeOf({ isRepeated, scalar, message, enum: values }: TableField): string {
  const numbers = Object.entries(values?.numbers ?? {}).map(([name, number]) => `${name}=${number}`);
  return `${isRepeated ? "repeated " : ""}${scalar ?? message?.typeName ?? numbers.join(",")}`;
}

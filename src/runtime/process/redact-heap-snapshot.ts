/**
 * Removes the contents of strings from a `.heapsnapshot`. Strings on the heap include tokens, passwords and
 * stored values, and the profile is served without authentication. Go's heap profile, which the endpoint
 * replaces, contains no data either.
 */

interface Meta {
  readonly node_fields: readonly string[];
  readonly node_types: readonly [readonly string[]];
  readonly edge_fields: readonly string[];
  readonly edge_types: readonly [readonly string[]];
}

/** Edges of these types have a number instead of a name. */
const indexedEdges: ReadonlySet<string> = new Set(["element", "hidden"]);

/**
 * Returns the chunks of an equivalent snapshot in which only the names of classes, functions and properties
 * remain. Sizes and references are unchanged.
 * @throws Error if `snapshot` is not in V8's format; nothing is returned unredacted.
 */
export function redactHeapSnapshot(snapshot: Buffer): Uint8Array[] {
  const nodesAt = arrayStart(snapshot, "nodes");
  const header = JSON.parse(`${snapshot.toString("utf8", 0, nodesAt)}[]}`) as { snapshot: { meta: Meta } };
  const { meta } = header.snapshot;

  // Collect the indexes of the strings that are names. The name of a string's node is its contents.
  const names = new Set<number>();
  forEachRow(snapshot, nodesAt, meta.node_fields.length, ([type, name]) => {
    const nodeType = meta.node_types[0][type!]!;
    if (!nodeType.includes("string")) names.add(name!);
  });
  forEachRow(snapshot, arrayStart(snapshot, "edges"), meta.edge_fields.length, ([type, name]) => {
    const edgeType = meta.edge_types[0][type!]!;
    if (!indexedEdges.has(edgeType)) names.add(name!);
  });

  // The string table is the last member.
  const stringsAt = arrayStart(snapshot, "strings");
  const strings = JSON.parse(snapshot.toString("utf8", stringsAt, snapshot.lastIndexOf("]") + 1)) as string[];
  const kept = strings.map((text, at) => (names.has(at) ? text : "(redacted)"));
  return [snapshot.subarray(0, stringsAt), Buffer.from(`${JSON.stringify(kept)}}`)];
}

/** The offset of the `[` that starts a top-level member. */
function arrayStart(snapshot: Buffer, member: string): number {
  const at = snapshot.indexOf(`"${member}":`);
  if (at < 0) throw new Error(`the heap snapshot has no "${member}"`);
  return snapshot.indexOf("[", at);
}

/** Reads a flat array of integers in rows of `width`, without materializing its millions of elements. */
function forEachRow(
  snapshot: Buffer,
  from: number,
  width: number,
  visit: (row: readonly number[]) => void,
): void {
  const end = snapshot.indexOf("]", from);
  const row = new Array<number>(width).fill(0);
  let column = 0;
  for (let at = from + 1; at <= end; at++) {
    const byte = snapshot[at]!;
    const isDigit = byte >= 0x30 && byte <= 0x39;
    if (isDigit) {
      row[column] = row[column]! * 10 + byte - 0x30;
      continue;
    }

    const endsNumber = byte === 0x2c || at === end;
    if (!endsNumber) continue;

    column++;
    if (column === width) {
      visit(row);
      row.fill(0);
      column = 0;
    }
  }
}

/**
 * Builds the OpenAPI 3.1 document of the JSON gateway from the protobuf descriptors and the gateway's paths.
 */
import {
  type DescEnum,
  type DescField,
  type DescMessage,
  type DescMethod,
  type DescService,
  type Registry,
  ScalarType,
} from "@bufbuild/protobuf";
import { gatewayPaths } from "../src/api/http/json/paths.ts";

type Json = Readonly<Record<string, unknown>>;

const overview = `etcd's v3 API as JSON over HTTP. Every path is also served below \`/v3beta/\`, and over a WebSocket.

- Bytes, such as keys and values, are base64.
- 64-bit integers are decimal strings. A request may also use JSON numbers.
- A response omits every field that has its default value: 0, false, empty, or the first value of an enum.
- A request may also use camelCase field names and enum numbers. Unknown fields are ignored.`;

const ref = (name: string): Json => ({ $ref: `#/components/schemas/${name}` });
const json = (schema: Json): Json => ({ "application/json": { schema } });
const wrapper = (name: string, schema: Json): Json => ({
  type: "object",
  required: [name],
  properties: { [name]: schema },
});

const errorSchemas: Json = {
  Error: {
    type: "object",
    required: ["code", "message"],
    properties: {
      code: { type: "integer", minimum: 1, maximum: 16, description: "The gRPC status code." },
      message: { type: "string", examples: ["etcdserver: key is not provided"] },
    },
  },
  StreamError: { ...wrapper("error", ref("Error")), description: "The last line of a stream that fails." },
};

const parameters: Json = {
  keys: {
    name: "keys",
    in: "query",
    description:
      "With `utf8`, an etclite extension, bytes are plain text in both directions. Bytes that are not UTF-8 are written as `base64:...`.",
    schema: { type: "string", enum: ["utf8"] },
  },
  timeout: {
    name: "Grpc-Timeout",
    in: "header",
    description: "A deadline in gRPC's notation, such as `5S` or `100m` (milliseconds).",
    schema: { type: "string", pattern: "^[0-9]{1,8}[HMSmun]$" },
  },
};

const errorResponse = (schema: Json): Json => ({
  description:
    "An error, with the HTTP status that corresponds to its gRPC code. A request that is rejected for its Host header or its client certificate gets plain text.",
  content: { ...json(schema), "text/plain": { schema: { type: "string" } } },
});

const token: Json = {
  type: "apiKey",
  in: "header",
  name: "Authorization",
  description: "The token from `/v3/auth/authenticate`. Required if authentication is enabled.",
};

/** `registry` must have been built with source information, which holds the comments. */
export function openApiDocument(registry: Registry): Json {
  const schemas = new Map<string, Json>();
  const used: DescMethod[] = [];
  const paths = Object.entries(gatewayPaths).map(([path, name]) => {
    const [service = "", methodName] = name.split("/");
    const method = registry.getService(service)?.methods.find((candidate) => candidate.name === methodName);
    if (method === undefined) throw new Error(`${path}: the .proto files have no method ${name}`);
    // As in etcd's Swagger file, the second path of a method has the suffix 2.
    const operationId = `${method.parent.name}_${method.name}${used.includes(method) ? "2" : ""}`;
    used.push(method);
    return [path, { post: { operationId, ...operationOf(method, schemas) } }];
  });
  return {
    openapi: "3.1.0",
    info: {
      title: "etclite JSON gateway",
      version: "3.7",
      description: overview,
      license: { name: "Apache-2.0", identifier: "Apache-2.0" },
    },
    servers: [{ url: "/" }],
    security: [{}, { token: [] }],
    tags: [...new Set(used.map(({ parent }) => parent.name))].map((name) => ({ name })),
    paths: Object.fromEntries(paths),
    components: {
      securitySchemes: { token },
      parameters,
      responses: {
        Error: errorResponse(ref("Error")),
        StreamError: errorResponse({ oneOf: [ref("Error"), ref("StreamError")] }),
      },
      schemas: {
        ...errorSchemas,
        ...Object.fromEntries([...schemas].toSorted(([a], [b]) => (a < b ? -1 : 1))),
      },
    },
  };
}

function operationOf(method: DescMethod, schemas: Map<string, Json>): Json {
  const isUnary = method.methodKind === "unary";
  const output = typeRef(method.output, schemas);
  const stream = {
    description: "A stream with one JSON object per line. The schema describes one line.",
    content: json({ oneOf: [wrapper("result", output), ref("StreamError")] }),
  };
  return {
    tags: [method.parent.name],
    summary: method.name,
    description: commentOf(method),
    parameters: Object.keys(parameters).map((name) => ({ $ref: `#/components/parameters/${name}` })),
    requestBody: {
      description: method.methodKind === "bidi_streaming" ? "One request, or several in a row." : undefined,
      required: true,
      content: json(typeRef(method.input, schemas)),
    },
    responses: {
      200: isUnary ? { description: "Success.", content: json(output) } : stream,
      default: { $ref: `#/components/responses/${isUnary ? "Error" : "StreamError"}` },
    },
  };
}

/** Returns a reference to `type`, after adding it and the types of its fields to `schemas`. */
function typeRef(type: DescMessage | DescEnum, schemas: Map<string, Json>): Json {
  if (!schemas.has(type.typeName)) {
    // Transactions are recursive.
    schemas.set(type.typeName, {});
    schemas.set(type.typeName, type.kind === "enum" ? enumSchema(type) : messageSchema(type, schemas));
  }
  return ref(type.typeName);
}

function enumSchema(type: DescEnum): Json {
  const values = type.values.flatMap((value, index) => {
    const comment = commentAt(type, [...pathOf(type), 2, index]);
    return comment === undefined ? [] : [`- \`${value.name}\`: ${comment}`];
  });
  const description = paragraphs(commentOf(type), values.join("\n"));
  return { type: "string", description, enum: type.values.map(({ name }) => name) };
}

function messageSchema(type: DescMessage, schemas: Map<string, Json>): Json {
  const oneofs = type.oneofs.map(({ fields }, index) => {
    const names = fields.map(({ name }) => `\`${name}\``).join(", ");
    return `At most one of ${names} may be set. ${commentAt(type, [...pathOf(type), 8, index]) ?? ""}`.trim();
  });
  const properties = type.fields.map((field) => [
    field.name,
    { ...fieldSchema(field, schemas), description: commentOf(field) },
  ]);
  return {
    type: "object",
    description: paragraphs(commentOf(type), ...oneofs),
    properties: Object.fromEntries(properties),
  };
}

const scalarSchemas: Partial<Record<ScalarType, Json>> = {
  [ScalarType.BOOL]: { type: "boolean" },
  [ScalarType.STRING]: { type: "string" },
  [ScalarType.BYTES]: { type: "string", format: "byte", contentEncoding: "base64" },
  [ScalarType.UINT32]: { type: "integer", format: "int64", minimum: 0, maximum: 2 ** 32 - 1 },
  [ScalarType.INT64]: { type: "string", format: "int64", pattern: "^-?[0-9]+$" },
  [ScalarType.UINT64]: { type: "string", format: "uint64", pattern: "^[0-9]+$" },
};

function fieldSchema(field: DescField, schemas: Map<string, Json>): Json {
  const type = field.message ?? field.enum;
  const schema = type ? typeRef(type, schemas) : scalarSchemas[field.scalar!];
  if (schema === undefined || field.fieldKind === "map") throw new Error(`${field}: unsupported field type`);
  return field.fieldKind === "list" ? { type: "array", items: schema } : schema;
}

const paragraphs = (...texts: readonly (string | undefined)[]): string | undefined =>
  texts.filter(Boolean).join("\n\n") || undefined;

type Declaration = DescService | DescMethod | DescMessage | DescEnum | DescField;

/**
 * Returns a declaration's path in SourceCodeInfo: pairs of a field number in descriptor.proto and an index.
 */
function pathOf(desc: Declaration): number[] {
  switch (desc.kind) {
    case "service":
      return [6, desc.file.services.indexOf(desc)];
    case "rpc":
      return [...pathOf(desc.parent), 2, desc.parent.methods.indexOf(desc)];
    case "field":
      return [...pathOf(desc.parent), 2, desc.parent.proto.field.indexOf(desc.proto)];
    case "message":
      return desc.parent
        ? [...pathOf(desc.parent), 3, desc.parent.proto.nestedType.indexOf(desc.proto)]
        : [4, desc.file.messages.indexOf(desc)];
    case "enum":
      return desc.parent
        ? [...pathOf(desc.parent), 4, desc.parent.nestedEnums.indexOf(desc)]
        : [5, desc.file.enums.indexOf(desc)];
  }
}

const commentOf = (desc: Declaration): string | undefined =>
  commentAt("file" in desc ? desc : desc.parent, pathOf(desc));

function commentAt(
  { file }: DescService | DescMessage | DescEnum,
  path: readonly number[],
): string | undefined {
  const location = file.proto.sourceCodeInfo?.location.find(
    (candidate) => candidate.path.join() === path.join(),
  );
  return location?.leadingComments.trim().replaceAll(/\s*\n\s*/g, " ");
}

/**
 * The only module that imports zod. Each value type has a schema that validates a plain value and converts it
 * to its `Config` representation. Schemas are created lazily, because only explicitly set values need
 * validation.
 */
import * as z from "zod/mini";
import { type EtcdUrl, normalizeEtcdUrls, parseEtcdUrl } from "../lib/etcd-url.ts";
import { credentialsReason, hasCredentials } from "./credentials.ts";
import { parseFeatureGates } from "./feature-gates.ts";
import { expectation } from "./kind-descriptions.ts";
import type { Kind } from "./option.ts";
import { goRanges, parseOrigin, parseSize, toSafe } from "./parse-value.ts";

/**
 * Validates `plain` and converts it to its frozen `Config` representation.
 * @throws Error with a one-line description of the problem.
 */
export function finishValue(kind: Kind, plain: unknown): unknown {
  const result = schemaOf(kind).safeParse(plain);
  if (result.success) return freeze(result.data);
  // Custom transforms have specific messages. Otherwise, stating the expected type is more useful than zod's
  // "Invalid input".
  const own = result.error.issues.find((issue) => issue.code === "custom");
  if (own && hasCredentials(String(plain))) throw new Error(credentialsReason);
  throw new Error(own ? own.message : expectation(kind));
}

const schemaCache = new Map<string, z.ZodMiniType>();

function schemaOf(kind: Kind): z.ZodMiniType {
  const key = JSON.stringify(kind);
  const known = schemaCache.get(key);
  if (known) return known;
  const schema = createSchema(kind);
  schemaCache.set(key, schema);
  return schema;
}

function createSchema(kind: Kind): z.ZodMiniType {
  switch (kind.type) {
    case "text":
      return z.string();
    case "retention":
      return z.union([z.string(), z.pipe(z.number().check(z.int(), z.nonnegative()), z.transform(String))]);
    case "bool":
      return z.boolean();
    case "integer": {
      const { min, max } = goRanges[kind.go];
      return z.number().check(z.int(), z.minimum(toSafe(min)), z.maximum(toSafe(max)));
    }
    case "duration":
      return z.number();
    case "size":
      return z.union([
        z.number().check(z.int(), z.nonnegative()),
        z.pipe(z.string(), transformed(parseSize)),
      ]);
    case "urls":
      return z.pipe(strings(), transformed(toUrls));
    case "origins":
      return z.pipe(strings(), transformed(toOrigins));
    case "list":
      return strings();
    case "set":
      return z.pipe(
        strings(),
        z.transform((words: string[]) => [...new Set(words)].sort()),
      );
    case "choice":
      return z.enum(kind.of as [string, ...string[]]);
    case "choices":
      return z.pipe(strings(), z.array(z.enum(kind.of as [string, ...string[]])));
    case "gates":
      return z.pipe(z.string(), transformed(parseFeatureGates));
  }
}

/** An array of strings, or one comma-separated string. */
const strings = () =>
  z.union([
    z.array(z.string()),
    z.pipe(
      z.string(),
      z.transform((text: string) => (text === "" ? [] : text.split(","))),
    ),
  ]);

const toUrls = (texts: string[]): EtcdUrl[] => normalizeEtcdUrls(texts.map(parseEtcdUrl));

const toOrigins = (texts: string[]): string[] => [...new Set(texts.map(parseOrigin))].sort();

/** Wraps a function that may throw, which a zod transform must not do. */
const transformed = <From, To>(make: (from: From) => To) =>
  z.transform((from: From, context): To => {
    try {
      return make(from);
    } catch (cause) {
      context.issues.push({ code: "custom", message: (cause as Error).message, input: from });
      return z.NEVER;
    }
  });

function freeze(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  for (const inner of Object.values(value)) freeze(inner);
  return Object.freeze(value);
}

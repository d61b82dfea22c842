/** Descriptions of value types for error messages, --help and the documentation. */
import { type Unit, units } from "../lib/units.ts";
import type { Kind } from "./option.ts";
import { goRanges, sizeExpectation, toSafe } from "./parse-value.ts";

/** Returns an "expected ..." message with an example or the limits. */
export function expectation(kind: Kind): string {
  switch (kind.type) {
    case "text":
      return "expected a string";
    case "bool":
      return "expected true or false";
    case "integer": {
      const { min, max } = goRanges[kind.go];
      const least = min === 0n ? ", 0 or more" : "";
      const most = toSafe(max) < Number.MAX_SAFE_INTEGER ? `, at most ${max}` : "";
      return `expected an integer${least}${most}${kind.unit ? `, or ${quantityOf(kind.unit)}` : ""}`;
    }
    case "duration":
      return 'expected a duration with a unit, such as "5s" or "1h30m"';
    case "size":
      return sizeExpectation;
    case "urls":
      return 'expected URLs separated by commas, such as "http://10.0.0.1:2379"';
    case "origins":
      return 'expected "*", or URLs separated by commas';
    case "list":
    case "set":
      return "expected a list of strings";
    case "choice":
      return `expected ${kind.of.map((word) => `"${word}"`).join(" or ")}`;
    case "choices":
      return `expected one or more of ${kind.of.map((word) => `"${word}"`).join(", ")}`;
    case "gates":
      return 'expected a string such as "LeaseCheckpoint=true,AllBeta=false"';
    case "retention":
      return 'expected a duration such as "1h", or an integer';
  }
}

function quantityOf(unit: Unit): string {
  const { kind, example } = units[unit];
  return `a ${kind}${kind === "duration" ? ` in whole ${unit}` : ""} such as "${example}"`;
}

/** Returns the type name used in the documentation's tables. */
export function typeName(kind: Kind): string {
  switch (kind.type) {
    case "text":
      return "string";
    case "bool":
      return "boolean";
    case "integer":
      if (kind.unit) return `${kind.unit} or ${units[kind.unit].kind}`;
      return kind.go === "int" || kind.go === "int64"
        ? "integer"
        : `integer ≥ 0${kind.go === "uint32" ? ", 32 bits" : ""}`;
    case "duration":
      return "duration";
    case "size":
      return "size";
    case "urls":
      return "URLs";
    case "origins":
      return "`*` or URLs";
    case "list":
      return "list";
    case "set":
      return "set";
    case "choice":
    case "choices":
      return kind.of.map((word) => `\`${word}\``).join(", ");
    case "gates":
      return "feature gates";
    case "retention":
      return "duration or integer ≥ 0";
  }
}

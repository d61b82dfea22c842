/**
 * The flags and variables of etclite's own beside a configuration file, which replaces them. etcd has none of
 * them, so no setup of etcd relies on their being ignored.
 */
import { resolve } from "node:path";
import { bitnamiVariables } from "./bitnami.ts";
import type { CommandLine } from "./command-line.ts";
import { entries, type FieldName, type Notice, options, type Settings } from "./config.ts";
import type { Environment } from "./environment.ts";
import { ignoredNotice, isOff } from "./ignored-settings.ts";
import { type Option, variableOf } from "./option.ts";
import { parseValue } from "./parse-value.ts";
import { sameValue } from "./unapplied-settings.ts";

export interface DisplacedSetting {
  readonly field: FieldName;
  /** The flag or the variable. */
  readonly source: string;
  /** Undefined if the variable is malformed. */
  readonly requested: unknown;
}

/** @param env Without the variables that the file refers to. */
export function displacedSettings(line: CommandLine, env: Environment): DisplacedSetting[] {
  const displaced: DisplacedSetting[] = [];
  for (const [field, option] of entries) {
    if (!option.isExtension) continue;

    const requested = line.values.get(field);
    if (requested !== undefined) displaced.push({ field, source: `--${option.flag}`, requested });

    const variable = variableOf(option.flag);
    const text = env[variable];
    if (text && !bitnamiVariables.includes(variable))
      displaced.push({ field, source: variable, requested: valueOfVariable(option, text) });
  }
  return displaced;
}

function valueOfVariable({ kind, default: byDefault }: Option, text: string): unknown {
  const isOffByDefault = byDefault === "" || byDefault === false;
  if (isOffByDefault && isOff(text)) return byDefault;

  try {
    return parseValue(kind, text);
  } catch {
    return undefined;
  }
}

/** Reports those whose value the file does not have. No value is shown, because a URL may have a password. */
export function displacedNotices(
  displaced: readonly DisplacedSetting[],
  settings: Settings,
  configFile: string,
): Notice[] {
  return displaced
    .filter((setting) => !isInEffect(setting, settings))
    .map(({ field, source, requested }) => {
      const text =
        `${source} is ignored, because ${configFile} replaces all flags and variables: ` +
        `set "${options[field].yaml}" in that file, and remove ${source}`;
      return ignoredNotice(text, { own: { field, requested } });
    });
}

function isInEffect({ field, requested }: DisplacedSetting, settings: Settings): boolean {
  const { kind, zeroIsDefault, default: byDefault } = options[field];
  const actual = settings[field];
  if (sameValue(zeroIsDefault && requested === 0 ? byDefault : requested, actual)) return true;

  // Most of these texts are paths, which have several spellings.
  const areTexts = kind.type === "text" && Boolean(requested) && Boolean(actual);
  return areTexts && resolve(String(requested)) === resolve(String(actual));
}

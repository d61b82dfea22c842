/** The limits of a file in YAML. They are apart from its parser, which is slow to load. */

/** An entry of a list with a key and a value has 17 tokens. Parsing this many takes about 200 MiB. */
export const yamlTokensMax = 600_000;

export const yamlCharactersMax = 16 * 1024 * 1024;

/** A larger file has too many characters in any encoding: a UTF-16 code unit takes up to 3 bytes of UTF-8. */
export const yamlBytesMax = 3 * yamlCharactersMax;

export const tooLargeForYaml = "a file in YAML is limited to 16 MiB and about 35,000 keys: write it as JSON";

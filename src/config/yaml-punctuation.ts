/**
 * The tags and anchors that take a part of a setting's value. etcd ignores them, so they are mistakes only
 * where etcd does not read the value.
 */
import { unusedAnchorProblem } from "../lib/yaml/swallowed-text.ts";
import { type FieldName, options } from "./config.ts";
import type { YamlNode } from "./yaml-document.ts";

/** Only the flags of these are extensions. */
const withKeyInEtcd: readonly FieldName[] = ["clientCertAllowedCn", "clientSkipClientSanVerification"];

const knownTag = /^tag:yaml\.org,2002:(?:str|int|float|bool|null)$/;

export const tagProblem =
  'a word that starts with "!" is a tag, which etclite does not resolve: write the value itself';
export const anchorProblem = `${unusedAnchorProblem}: remove it, or put the value in quotes`;

const isOwn = (field: FieldName): boolean => options[field].isExtension && !withKeyInEtcd.includes(field);

const scalarsOf = (node: YamlNode) =>
  (node.kind === "list" ? node.items : [node]).filter((item) => item.kind === "scalar");

/** Whether another program was to replace the value, as in `!secret name`. */
export function hasForeignTag(field: FieldName, node: YamlNode): boolean {
  const tagged = scalarsOf(node).filter(({ tag }) => tag !== undefined && !knownTag.test(tag));
  if (field !== "authToken") return isOwn(field) && tagged.length > 0;

  // etcd has no pre-shared tokens. The text after the tag would be root's.
  return tagged.some(({ text }) => !/^(?:simple|jwt|$)/.test(text));
}

export const hasStrayAnchor = (field: FieldName, node: YamlNode): boolean =>
  isOwn(field) && scalarsOf(node).some(({ hasUnusedAnchor }) => hasUnusedAnchor);

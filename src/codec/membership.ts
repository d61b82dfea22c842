/** The two membership requests that every member proposes or applies at startup. */
import { finish } from "../lib/steps.ts";
import { encodeUtf8 } from "../lib/utf8.ts";
import { FieldWriter } from "./field-writer.ts";
import type { MessageInit, MessageOf } from "./messages.ts";
import { Reader } from "./protowire-read.ts";

export function encodeVersionSet({ ver }: MessageInit<"ClusterVersionSetRequest">): Uint8Array {
  const writer = new FieldWriter();
  if (ver) writer.bytes(1, encodeUtf8(ver));
  return finish(writer.finish());
}

/** @throws DecodeError if the input is malformed. */
export function decodeVersionSet(bytes: Uint8Array): MessageOf<"ClusterVersionSetRequest"> {
  let ver = "";
  for (const reader = new Reader(bytes); reader.more(); ) {
    const tag = reader.tag();
    if (tag === 0x0a) ver = reader.string();
    else reader.skip(tag);
  }
  return { $typeName: "membershippb.ClusterVersionSetRequest", ver };
}

export function encodeMemberAttrSet(request: MessageInit<"ClusterMemberAttrSetRequest">): Uint8Array {
  const { memberID, memberAttributes } = request;
  const writer = new FieldWriter();
  if (memberID) writer.varint(1, memberID);
  if (memberAttributes) {
    writer.begin(2);
    if (memberAttributes.name) writer.bytes(1, encodeUtf8(memberAttributes.name));
    for (const url of memberAttributes.clientUrls ?? []) writer.bytes(2, encodeUtf8(url));
    writer.end();
  }
  return finish(writer.finish());
}

/** @throws DecodeError if the input is malformed. */
export function decodeMemberAttrSet(bytes: Uint8Array): MessageOf<"ClusterMemberAttrSetRequest"> {
  const request: MessageOf<"ClusterMemberAttrSetRequest"> = {
    $typeName: "membershippb.ClusterMemberAttrSetRequest",
    memberID: 0n,
  };
  for (const reader = new Reader(bytes); reader.more(); ) {
    const tag = reader.tag();
    if (tag === 0x08) request.memberID = reader.bigUint();
    else if (tag === 0x12) {
      request.memberAttributes ??= { $typeName: "membershippb.Attributes", name: "", clientUrls: [] };
      readAttributes(reader, request.memberAttributes);
    } else reader.skip(tag);
  }
  return request;
}

function readAttributes(reader: Reader, into: MessageOf<"Attributes">): void {
  const outer = reader.enter();
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x0a) into.name = reader.string();
    else if (tag === 0x12) into.clientUrls.push(reader.string());
    else reader.skip(tag);
  }
  reader.leave(outer);
}

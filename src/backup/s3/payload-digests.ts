/**
 * Protects request bodies with `Content-MD5` and the SHA-256 that is part of the signature. These replace the
 * SDK's `x-amz-checksum-*` headers, which some providers reject and whose multipart rules differ between the
 * rest.
 */
import { createHash } from "node:crypto";
import { setImmediate as nextIteration } from "node:timers/promises";
import type { S3Client } from "@aws-sdk/client-s3";
import { HttpRequest } from "@smithy/core/protocols";
import { mayBeUnsupportedHeader } from "./s3-error.ts";

/** About 1 ms of hashing. */
const chunkBytes = 512 * 1024;

/** Hashes `bytes` without blocking the event loop. */
export async function digest(algorithm: "md5" | "sha256", bytes: Uint8Array): Promise<Buffer> {
  const hash = createHash(algorithm);
  for (let offset = 0; offset < bytes.length; offset += chunkBytes) {
    if (offset > 0) await nextIteration();
    hash.update(bytes.subarray(offset, offset + chunkBytes));
  }
  return hash.digest();
}

const uploadCommands = ["PutObjectCommand", "UploadPartCommand"];

/**
 * Adds the SHA-256 to the uploads of `client`. If the server accepts one only without its `Content-MD5`,
 * later ones omit that header.
 */
export function usePayloadDigests(client: S3Client): void {
  let acceptsMd5 = true;

  async function upload<Result>(request: HttpRequest, send: () => Promise<Result>): Promise<Result> {
    // The signer uses this header instead of hashing the body in one blocking call.
    const sha256 = await digest("sha256", request.body);
    request.headers["x-amz-content-sha256"] = sha256.toString("hex");

    if (acceptsMd5) {
      try {
        return await send();
      } catch (error) {
        if (!mayBeUnsupportedHeader(error)) throw error;
      }
    }

    delete request.headers["content-md5"];
    const result = await send();
    acceptsMd5 = false;
    return result;
  }

  client.middlewareStack.add(
    (next, { commandName = "" }) =>
      async (args) => {
        const { request } = args;
        const isUpload = HttpRequest.isInstance(request) && uploadCommands.includes(commandName);
        return isUpload ? upload(request, () => next(args)) : next(args);
      },
    { step: "build", priority: "low", name: "payloadDigests" },
  );
}

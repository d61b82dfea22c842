/**
 * Protects request bodies with `Content-MD5` and the SHA-256 that is part of the signature. These replace the SDK's
 * `x-amz-checksum-*` headers, which some providers reject and whose multipart rules differ between the rest.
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

const commandsWithMd5 = ["PutObjectCommand", "UploadPartCommand", "DeleteObjectsCommand"];

/** Adds the digests to the requests of `client`. If the server accepts a request only without `Content-MD5`, later ones omit it. */
export function usePayloadDigests(client: S3Client): void {
  let acceptsMd5 = true;
  client.middlewareStack.add(
    (next, { commandName = "" }) =>
      async (args) => {
        const { request } = args;
        if (!HttpRequest.isInstance(request) || !commandsWithMd5.includes(commandName)) return next(args);
        const body: Uint8Array = typeof request.body === "string" ? Buffer.from(request.body) : request.body;
        const send = (headers: Record<string, string>) =>
          next({ ...args, request: Object.assign(HttpRequest.clone(request), { headers }) });
        // The signer uses this header instead of hashing the body in one blocking call.
        request.headers["x-amz-content-sha256"] = (await digest("sha256", body)).toString("hex");
        const { "content-md5": knownMd5, ...headers } = request.headers;
        if (acceptsMd5) {
          // The SDK adds a CRC32 to DeleteObjects regardless of its configuration.
          const portable = Object.entries(headers).filter(([name]) => !/^x-amz-(sdk-)?checksum-/i.test(name));
          const md5 = knownMd5 ?? (await digest("md5", body)).toString("base64");
          try {
            return await send({ ...Object.fromEntries(portable), "content-md5": md5 });
          } catch (error) {
            if (!mayBeUnsupportedHeader(error)) throw error;
          }
        }
        const result = await send(headers);
        acceptsMd5 = false;
        return result;
      },
    { step: "build", priority: "low", name: "payloadDigests" },
  );
}

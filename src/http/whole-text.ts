/**
 * Creates a short text response with explicit headers. Without Content-Length it would use chunked encoding,
 * which HTTP/1.0 probes cannot read, and not every runtime sets a Content-Type for text.
 */
export function wholeText(
  text: string,
  status = 200,
  fields: Readonly<Record<string, string>> = {},
): Response {
  const bytes = new TextEncoder().encode(text);
  const headers = { "Content-Type": plainText, "Content-Length": String(bytes.length), ...fields };
  return new Response(bytes, { status, headers });
}

const plainText = "text/plain; charset=utf-8";

/** Creates a text response with the headers of Go's `http.Error`. */
export const refusal = (
  text: string,
  status: number,
  fields: Readonly<Record<string, string>> = {},
): Response => wholeText(text, status, { ...fields, "X-Content-Type-Options": "nosniff" });

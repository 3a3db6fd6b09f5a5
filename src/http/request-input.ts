// Reads the query and body of a request as its endpoint declares them. Anything that the endpoint
// would ignore is rejected, because the client relies on it.
import { isUtf8 } from "node:buffer";
import type { FastifyRequest } from "fastify";
import * as z from "zod";
import { parseJson } from "./json-body.ts";
import { Problem } from "./problem.ts";
import { type HttpRoute, writeHeaders } from "./route.ts";
import { quotedName, unknownNameText, validate } from "./validation.ts";

const PERCENT = 0x25;
const DECIMAL = /^-?\d+(?:\.\d+)?(?:e[+-]?\d+)?$/i;
const NO_QUERY = z.object({});
const NO_BYTES = Buffer.alloc(0);

/** A query parameter that can be any bytes. It is a Buffer if they are not valid UTF-8. */
export const bytesParameter: z.ZodType<string | Buffer> = z
  .custom<string | Buffer>()
  .meta({ type: "string" });

/** Headers that would change what a write stores, if they were supported. */
const NOT_FOR_WRITES = ["Kvorum-Ttl", "Content-Range"];
const NOT_FOR_WRITES_ADVICE = "Send the whole value, and give a TTL in the query";

/** Returns a function that reads an endpoint's query and body, and throws a `Problem`. */
export function inputReader(
  route: HttpRoute,
): (request: FastifyRequest) => { readonly query: unknown; readonly body: unknown } {
  const { query: schema = NO_QUERY, body, method, headers = [] } = route;
  const defaults = schema.safeParse({}).data;
  // A read is correct without these headers, and caches add them on their own.
  const ignored = method === "GET" ? [] : writeHeaders.filter((name) => !headers.includes(name));
  return (request) => {
    rejectHeaders(request, ignored);
    if (method !== "GET") rejectHeaders(request, NOT_FOR_WRITES, NOT_FOR_WRITES_ADVICE);
    const text = queryTextOf(request);
    const query = text === "" ? (defaults ?? parseQuery(schema, "")) : parseQuery(schema, text);
    const bytes = bodyOf(request);
    if (body === "bytes") return { query, body: bytes };
    if (body !== undefined) return { query, body: validate(body, parseJson(bytes), "body") };
    if (bytes.length > 0) throw unexpectedBody(Object.keys(schema.shape));
    return { query, body: undefined };
  };
}

/** @throws Problem if the request has one of these headers. */
export function rejectHeaders(
  { headers }: FastifyRequest,
  names: readonly string[],
  instead = "For a conditional or idempotent write, use POST /v1/transaction",
): void {
  for (const name of names) {
    if (headers[name.toLowerCase()] === undefined) continue;
    throw new Problem("ERR", `this endpoint does not support the ${name} header. ${instead}`);
  }
}

/** Returns the undecoded query of a request. */
export function queryTextOf({ originalUrl }: FastifyRequest): string {
  const at = originalUrl.indexOf("?");
  return at < 0 ? "" : originalUrl.slice(at + 1);
}

/**
 * Returns the body of a request, which may be empty.
 * @throws Problem if a GET or HEAD request has one, because fastify does not read it.
 */
export function bodyOf({ body, headers, method }: FastifyRequest): Buffer {
  if (Buffer.isBuffer(body)) return body;
  const hasBody = Number(headers["content-length"]) > 0 || "transfer-encoding" in headers;
  if (hasBody) throw new Problem("ERR", `a ${method} request cannot have a body`);
  return NO_BYTES;
}

function unexpectedBody(parameters: readonly string[]): Problem {
  const hint = parameters.length === 0 ? "" : `. Send ${parameters.join(", ")} in the query`;
  return new Problem("ERR", `this endpoint does not accept a body${hint}`);
}

/** Splits a query into its parameters, each with a name and, if it has `=`, a value. */
export function splitQuery(text: string): Buffer[][] {
  const parameters = text.split("&").filter((each) => each !== "");
  // Form encoding writes a space as a plus sign.
  return parameters.map((each) => each.replaceAll("+", " ").split(/=(.*)/s, 2).map(percentDecoded));
}

function parseQuery(schema: z.ZodObject, text: string): unknown {
  const values: Record<string, unknown> = {};
  for (const [nameBytes, bytes = NO_BYTES] of splitQuery(text)) {
    const name = String(nameBytes);
    if (!Object.hasOwn(schema.shape, name)) {
      const detail = unknownNameText("parameter", name, Object.keys(schema.shape));
      throw new Problem("ERR", `query: ${detail}`);
    }
    if (Object.hasOwn(values, name))
      throw new Problem("ERR", `query: ${quotedName(name)} occurs twice`);
    values[name] = parameterValue(name, schema.shape[name] as z.ZodType, bytes);
  }
  return validate(schema, values, "query");
}

/** Converts a parameter to the type of its schema. If that is not possible, it stays text. */
function parameterValue(name: string, schema: z.core.$ZodType, bytes: Buffer): unknown {
  if (schema instanceof z.ZodDefault || schema instanceof z.ZodOptional)
    return parameterValue(name, schema.unwrap(), bytes);
  if (!isUtf8(bytes)) {
    if (schema instanceof z.ZodCustom) return bytes;
    throw new Problem("ERR", `query.${name}: the value is not valid UTF-8`);
  }
  const text = bytes.toString();
  return schema instanceof z.ZodNumber && DECIMAL.test(text) ? Number(text) : text;
}

/**
 * Decodes a percent-encoded part of a URL to bytes.
 * @throws Problem
 */
export function percentDecoded(text: string): Buffer {
  const bytes = Buffer.from(text, "latin1");
  let to = bytes.indexOf(PERCENT);
  if (to < 0) return bytes;
  for (let from = to; from < bytes.length; from++) {
    let byte = bytes[from]!;
    if (byte === PERCENT) {
      const digits = text.slice(from + 1, from + 3);
      if (!/^[0-9a-f]{2}$/i.test(digits)) {
        throw new Problem("ERR", "a % must be followed by two hexadecimal digits");
      }
      byte = Number.parseInt(digits, 16);
      from += 2;
    }
    bytes[to++] = byte;
  }
  return bytes.subarray(0, to);
}

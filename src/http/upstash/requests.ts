// Parses a request of the Upstash REST protocol into commands or subscriptions.
import type { FastifyRequest } from "fastify";
import * as z from "zod";
import { limits } from "../../base/limits/limits.ts";
import type { ChannelNames } from "../../resp/values.ts";
import { NOT_UNICODE, parseJson } from "../json-body.ts";
import { argOf, base64Schema } from "../json-values.ts";
import { Problem } from "../problem.ts";
import {
  bodyOf,
  percentDecoded,
  queryTextOf,
  rejectHeaders,
  splitQuery,
} from "../request-input.ts";
import type { HttpCommand } from "../run-command.ts";
import { unknownNameText, validate } from "../validation.ts";
import { UPSTASH_PATH } from "./errors.ts";

/** What a request asks for. */
export type UpstashRequest =
  | { readonly kind: "command"; readonly command: HttpCommand }
  | { readonly kind: "pipeline"; readonly commands: readonly (HttpCommand | Problem)[] }
  | { readonly kind: "multi-exec"; readonly commands: readonly HttpCommand[] }
  | { readonly kind: "subscribe"; readonly names: ChannelNames<Buffer> };

/** The first segments of a path that are not command names. */
const ENDPOINTS = new Set(["", "pipeline", "multi-exec", "subscribe", "psubscribe"]);

const text = z.string().refine((each) => each.isWellFormed(), NOT_UNICODE);
const argument = z.union([text, z.number(), z.boolean(), base64Schema], {
  error: "an argument must be a string, a number, a boolean or {base64}",
});
const NOT_AN_ARRAY = { error: 'a command must be a JSON array, such as ["GET", "key"]' };
const commandSchema = z
  .array(argument, NOT_AN_ARRAY)
  .min(1)
  .transform((args) => args.map((arg) => (typeof arg === "boolean" ? String(arg) : argOf(arg))));
const commandsSchema = z.array(commandSchema).min(1).max(limits.httpBatchCommandsMax);
const pipelineSchema = z
  .array(z.array(z.unknown(), NOT_AN_ARRAY))
  .min(1)
  .max(limits.httpBatchCommandsMax);

/** Clients merge unrelated calls into a pipeline, so an invalid command must fail alone. */
function commandOrProblem(args: unknown): HttpCommand | Problem {
  try {
    return validate(commandSchema, args, "command");
  } catch (error) {
    if (error instanceof Problem) return error;
    throw error;
  }
}

/**
 * Parses the path, query and body of a request.
 * @throws Problem
 */
export function parseRequest(request: FastifyRequest): UpstashRequest {
  rejectHeaders(request, ["If-Match"]);
  if (request.method !== "GET") rejectHeaders(request, ["If-None-Match"]);
  const [path = ""] = request.originalUrl.slice(UPSTASH_PATH.length).split("?", 1);
  const [bytes, options] = [bodyOf(request), argumentsIn(queryTextOf(request))];
  const segments = path.slice(1).split("/").map(percentDecoded);
  const name = segments[0]!.toString().toLowerCase();
  const rest = segments.slice(1);
  if (!ENDPOINTS.has(name)) {
    const value = bytes.length === 0 ? [] : [bytes];
    return { kind: "command", command: [...segments, ...value, ...options] };
  }
  if (options.length > 0)
    throw new Problem("ERR", `query: ${unknownNameText("parameter", String(options[0]), [])}`);
  if (name.endsWith("subscribe"))
    return { kind: "subscribe", names: subscriptionOf(name, rest, bytes) };
  if (rest.length > 0) throw new Problem("ERR", `send the commands of /${name} in the body`);
  const json = parseJson(bytes, true);
  if (name === "") return { kind: "command", command: validate(commandSchema, json, "body") };
  return name === "pipeline"
    ? { kind: name, commands: validate(pipelineSchema, json, "body").map(commandOrProblem) }
    : { kind: "multi-exec", commands: validate(commandsSchema, json, "body") };
}

/** Converts a query such as `EX=60&NX` to the arguments `EX 60 NX`. */
function argumentsIn(query: string): readonly Buffer[] {
  const parameters = splitQuery(query);
  // As an argument, the token could be stored as data.
  if (parameters.some(([name]) => String(name) === "_token"))
    throw new Problem("ERR", "_token is not supported: use only the Authorization header");
  return parameters.flat();
}

/** @throws Problem if the request would be ignored in part, or its events could be misread. */
function subscriptionOf(name: string, names: Buffer[], body: Buffer): ChannelNames<Buffer> {
  if (names.length === 0) throw new Problem("ERR", `the path must have the form /${name}/NAME`);
  // The clients send an empty command.
  if (body.length > 0 && String(body) !== "[]")
    throw new Problem("ERR", `/${name} does not accept a body: send the names in the path`);
  if (names.some((each) => each.includes(",")))
    throw new Problem("ERR", "a name cannot contain a comma, which separates the parts of events");
  return name === "subscribe"
    ? { channels: names, patterns: [] }
    : { channels: [], patterns: names };
}

/**
 * Returns the encoding of strings that a request asks for.
 * @throws Problem if the request asks for a response format that is not supported.
 */
export function encodingOf({ headers }: FastifyRequest): "utf8" | "base64" {
  const { "upstash-encoding": encoding, "upstash-response-format": format = "json" } = headers;
  if (String(format).toLowerCase() !== "json")
    throw new Problem("ERR", "the only supported Upstash-Response-Format is json");
  if (encoding === undefined) return "utf8";
  if (String(encoding).toLowerCase() === "base64") return "base64";
  throw new Problem("ERR", "the only supported Upstash-Encoding is base64");
}

// Parses a request of the Upstash REST protocol into commands or subscriptions.
import type { FastifyRequest } from "fastify";
import * as z from "zod";
import { limits } from "../../base/limits/limits.ts";
import type { ChannelNames } from "../../resp/values.ts";
import { parseJson, validate, validationProblem } from "../json-body.ts";
import { Problem } from "../problem.ts";
import { percentDecoded } from "../routes/key-request.ts";
import type { HttpCommand } from "../run-command.ts";
import { UPSTASH_PATH } from "./errors.ts";
import type { ResultEncoding } from "./replies.ts";

/** What a request asks for. */
export type UpstashRequest =
  | { readonly kind: "command"; readonly command: HttpCommand }
  | { readonly kind: "pipeline"; readonly commands: readonly (HttpCommand | Problem)[] }
  | { readonly kind: "multi-exec"; readonly commands: readonly HttpCommand[] }
  | { readonly kind: "subscribe"; readonly names: ChannelNames<Buffer> };

const argument = z.union([z.string(), z.number(), z.boolean()], {
  error: "an argument must be a string, a number or a boolean",
});
const NOT_AN_ARRAY = { error: 'a command must be a JSON array, such as ["GET", "key"]' };
const commandSchema = z
  .array(argument, NOT_AN_ARRAY)
  .min(1)
  .transform((args) => args.map(String));
const commandsSchema = z.array(commandSchema).min(1).max(limits.httpBatchCommandsMax);
const pipelineSchema = z
  .array(z.array(z.unknown(), NOT_AN_ARRAY))
  .min(1)
  .max(limits.httpBatchCommandsMax);

/** Clients merge unrelated calls into a pipeline, so an invalid command must fail alone. */
function commandOrProblem(args: unknown): HttpCommand | Problem {
  const result = commandSchema.safeParse(args);
  return result.success ? result.data : validationProblem(result.error, "command");
}

/**
 * Parses the path, query and body of a request.
 * @throws Problem
 */
export function parseRequest({ originalUrl, body }: FastifyRequest): UpstashRequest {
  const [path = "", query = ""] = originalUrl.slice(UPSTASH_PATH.length).split(/\?(.*)/s);
  const bytes = Buffer.isBuffer(body) ? body : Buffer.alloc(0);
  if (path === "" || path === "/") {
    return { kind: "command", command: validate(commandSchema, parseJson(bytes), "body") };
  }
  const segments = path.slice(1).split("/").map(percentDecoded);
  const name = segments[0]!.toString().toLowerCase();
  const rest = segments.slice(1);
  if (name === "pipeline" || name === "multi-exec") {
    if (rest.length > 0) throw new Problem("ERR", `send the commands of /${name} in the body`);
    const json = parseJson(bytes);
    return name === "pipeline"
      ? { kind: name, commands: validate(pipelineSchema, json, "body").map(commandOrProblem) }
      : { kind: name, commands: validate(commandsSchema, json, "body") };
  }
  if (name === "subscribe" || name === "psubscribe") {
    if (rest.length === 0) throw new Problem("ERR", `the path must have the form /${name}/NAME`);
    const names =
      name === "subscribe" ? { channels: rest, patterns: [] } : { channels: [], patterns: rest };
    return { kind: "subscribe", names };
  }
  const value = bytes.length === 0 ? [] : [bytes];
  return { kind: "command", command: [...segments, ...value, ...argumentsIn(query)] };
}

/** Converts a query such as `EX=60&NX` to the arguments `EX 60 NX`. */
function argumentsIn(query: string): readonly Buffer[] {
  const parameters = query.split("&").filter((each) => each !== "");
  return parameters.flatMap((parameter) => {
    const parts = parameter.replaceAll("+", " ").split(/=(.*)/s, 2);
    // As an argument, the token could be stored as data.
    if (parts[0] === "_token")
      throw new Problem("ERR", "_token is not supported: use only the Authorization header");
    return parts.map(percentDecoded);
  });
}

/**
 * Returns the encoding of strings that a request asks for.
 * @throws Problem if the request asks for a response format that is not supported.
 */
export function encodingOf({ headers }: FastifyRequest): ResultEncoding {
  const { "upstash-encoding": encoding, "upstash-response-format": format = "json" } = headers;
  if (String(format).toLowerCase() !== "json")
    throw new Problem("ERR", "the only supported Upstash-Response-Format is json");
  if (encoding === undefined) return "utf8";
  if (String(encoding).toLowerCase() === "base64") return "base64";
  throw new Problem("ERR", "the only supported Upstash-Encoding is base64");
}

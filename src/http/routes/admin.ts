// Administrative endpoints for INFO, the slow log, clients and settings. Each runs the
// corresponding RESP command and requires its permission.
import * as z from "zod";
import type { ReplyValue } from "../../resp/reply-reader.ts";
import { jsonOf } from "../json-responses.ts";
import { itemsOf, textOf, argOf, argSchema } from "../json-values.ts";
import { throwIfError, Problem } from "../problem.ts";
import { type HttpCall, pathParameter, route, type HttpRoute } from "../route.ts";
import { runCommand, runConditionally } from "../run-command.ts";

const texts = z.record(z.string(), z.string());

async function runOrThrow(
  call: HttpCall,
  ...args: readonly (string | Buffer)[]
): Promise<ReplyValue> {
  return throwIfError(await runCommand(call, 0, args));
}

/** Parses `name=value name=value`, or one `name:value` per line. */
function fieldsOf(text: string, separator: string, sign: string): Record<string, string> {
  const pairs = text.split(separator).map((pair): [string, string] => {
    const at = pair.indexOf(sign);
    return [pair.slice(0, Math.max(at, 0)), pair.slice(at + 1)];
  });
  return Object.fromEntries(pairs.filter(([name]) => name !== ""));
}

const info = route({
  method: "GET",
  path: "/v1/info",
  group: "Node",
  summary: "Get the fields of INFO, by section",
  response: z.record(z.string(), texts),
  example: "$URL/v1/info",
  run: async (call) => {
    // Request the `kvorum` section separately. Only then does it include the fields that other
    // sections also report.
    const all = textOf(await runOrThrow(call, "INFO", "everything"));
    const text = `${all}\r\n${textOf(await runOrThrow(call, "INFO", "kvorum"))}`;
    const sections = text.split(/^# /m).filter((section) => section !== "");
    return Object.fromEntries(
      sections.map((section) => {
        const end = section.indexOf("\r\n");
        return [section.slice(0, end).toLowerCase(), fieldsOf(section.slice(end), "\r\n", ":")];
      }),
    );
  },
});

/** An entry of the slow log. */
export interface JsonSlowLogEntry {
  readonly id: number;
  readonly atSeconds: number;
  readonly usec: number;
  readonly command: readonly unknown[];
  readonly client: string;
  readonly name: string;
}

export const slowEntrySchema: z.ZodType<JsonSlowLogEntry> = z.object({
  id: z.number(),
  atSeconds: z.number().describe("Unix time in seconds"),
  usec: z.number(),
  command: z.array(z.unknown()).describe("The command, with long arguments truncated"),
  client: z.string(),
  name: z.string(),
});

/**
 * Returns this node's slow log.
 * @throws Problem
 */
export async function localSlowLog(call: HttpCall, limit: number): Promise<JsonSlowLogEntry[]> {
  const entries = itemsOf(await runOrThrow(call, "SLOWLOG", "GET", String(limit)));
  return entries.map((entry) => {
    const [id, atSeconds, usec, command, client, name] = jsonOf(entry) as unknown[];
    return { id, atSeconds, usec, command, client, name } as JsonSlowLogEntry;
  });
}

/**
 * Returns this node's client connections, up to `limit`.
 * @throws Problem
 */
export async function localClients(
  call: HttpCall,
  limit?: number,
): Promise<Record<string, string>[]> {
  const lines = textOf(await runOrThrow(call, "CLIENT", "LIST")).split("\n");
  const wanted = lines.filter((line) => line !== "").slice(0, limit);
  return wanted.map((line) => fieldsOf(line, " ", "="));
}

/**
 * Closes a client connection to this node.
 * @throws Problem
 */
export async function killLocalClient(call: HttpCall, id: string): Promise<void> {
  const killed = await runOrThrow(call, "CLIENT", "KILL", "ID", id);
  if (textOf(killed) === "0") throw new Problem("NOT_FOUND", "there is no client with this ID");
}

const slowLog = route({
  method: "GET",
  path: "/v1/slowlog",
  group: "Node",
  summary: "Get this node's slow log, newest first",
  query: z.object({ limit: z.number().int().min(1).max(1000).default(100) }),
  response: z.array(slowEntrySchema),
  example: "$URL/v1/slowlog",
  run: (call) => localSlowLog(call, call.query.limit),
});

const clients = route({
  method: "GET",
  path: "/v1/clients",
  group: "Node",
  summary: "List this node's client connections, with the fields of CLIENT LIST",
  notes: "HTTP requests share sessions, which are listed with the address `http:0`.",
  query: z.object({
    limit: z
      .number()
      .int()
      .min(1)
      .optional()
      .describe("The maximum number of clients; all by default"),
  }),
  response: z.array(texts),
  example: "$URL/v1/clients",
  run: (call) => localClients(call, call.query.limit),
});

const killClient = route({
  method: "DELETE",
  path: "/v1/clients/{id}",
  group: "Node",
  summary: "Close a client connection to this node",
  response: "none",
  example: "-X DELETE $URL/v1/clients/1",
  run: (call) => killLocalClient(call, pathParameter(call.request)),
});

const settings = route({
  method: "GET",
  path: "/v1/settings",
  group: "Node",
  summary: "Get this node's settings, as returned by CONFIG GET",
  response: texts,
  example: "$URL/v1/settings",
  run: async (call) => jsonOf(await runOrThrow(call, "CONFIG", "GET", "*")),
});

const describedSettings = route({
  method: "GET",
  path: "/v1/settings/described",
  group: "Node",
  summary: "Get this node's settings with their descriptions and sources",
  response: z.array(
    z.object({
      choices: z.array(z.string()).describe("The allowed values, or empty for free text"),
      isOldName: z.boolean().describe("The setting is an alias that is kept for compatibility"),
      name: z.string(),
      value: z.string().describe("Empty for secrets"),
      version: z.string().describe("Changes with the value"),
      summary: z.string(),
      source: z
        .string()
        .describe(
          "Where the value was set: a flag, an environment variable, a file, CONFIG SET or " +
            "default",
        ),
      scope: z.enum(["node", "cluster"]).describe("What a change through this API affects"),
      isLive: z.boolean().describe("Whether the setting can be changed at run time"),
      isSecret: z.boolean(),
      isSize: z.boolean().describe("Whether the value can be a number of bytes"),
      isForeign: z.boolean().describe("Whether the setting exists only for Redis compatibility"),
    }),
  ),
  permissionCheck: ["CONFIG", "GET", "port"],
  example: "$URL/v1/settings/described",
  run: ({ context }) => context.settings.describe(),
});

const changeSettings = route({
  method: "PATCH",
  path: "/v1/settings",
  group: "Node",
  summary: "Change settings atomically, like CONFIG SET",
  notes:
    "Cluster-wide settings are stored and apply to all nodes. Other settings apply to this node " +
    "until it stops. See `docs/reference/configuration.md`.",
  query: z.object({
    version: z
      .string()
      .optional()
      .describe("The expected versions of the settings, separated by commas. Others fail with 412"),
  }),
  // A record would drop this name.
  body: z.preprocess(
    (body, check) => {
      if (Object.hasOwn(Object(body) as object, "__proto__"))
        check.addIssue('unknown setting "__proto__"');
      return body;
    },
    z.record(z.string(), argSchema),
  ),
  response: "none",
  example: `-X PATCH -d '{"maxmemory": "1gb"}' $URL/v1/settings`,
  run: async (call) => {
    const pairs = Object.entries(call.body).flatMap(([name, value]) => [name, argOf(value)]);
    await runConditionally(call, ["CONFIG", "SET", ...pairs], (name, value) =>
      call.context.settings.versionOf(name, value),
    );
  },
});

/** The administrative endpoints. */
export const adminRoutes: readonly HttpRoute[] = [
  info,
  slowLog,
  clients,
  killClient,
  settings,
  describedSettings,
  changeSettings,
];

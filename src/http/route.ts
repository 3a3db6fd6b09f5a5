// The definition of an HTTP endpoint: one record that is used to validate requests, to handle them,
// and to generate the documentation.
import type { FastifyReply, FastifyRequest } from "fastify";
import type { z } from "zod";
import type { ClusterNode } from "../cluster/cluster-node.ts";
import type { Network } from "../platform/network.ts";
import type { SettingSources } from "./setting-sources.ts";
import type { StateStreams } from "./state-streams.ts";
import type { RespServer } from "../server/core/resp-server.ts";
import type { ChartRecorder } from "./chart-recorder.ts";
import type { ChangeStreams } from "./change-streams.ts";
import type { HttpSessionPool, RequestUser } from "./http-session-pool.ts";
import type { JsonFormat } from "./json-writer.ts";
import type { Logins } from "./logins.ts";
import type { MessageStreams } from "./message-streams.ts";
import type { HistoryRecorder } from "./history-recorder.ts";
import type { UnsentResponses } from "./unsent-responses.ts";
import { strict } from "./validation.ts";

/** The request headers that endpoints interpret, with their OpenAPI descriptions. */
export const requestHeaders = {
  "If-Match": "Quoted entity tags from `ETag`. The request fails with 412 unless one matches",
  "If-None-Match":
    "Entity tags, or `*` for any. If one matches, a write fails with 412 and a read returns 304",
  "Idempotency-Key":
    "An idempotency token. A retry with it is not executed again and returns the first response",
  "Last-Event-ID":
    "The `id` of the last event received. The stream resumes after it and ignores `from`",
} as const;

/** The response headers that endpoints set, with their OpenAPI descriptions. */
export const responseHeaders = {
  ETag: "Identifies the version of the key and the representation (bytes or JSON)",
  "Kvorum-Ttl": "The key's remaining TTL in seconds; absent if the key does not expire",
} as const;

/** The request headers that apply to writes of keys. */
export const writeHeaders: readonly (keyof typeof requestHeaders)[] = [
  "If-Match",
  "If-None-Match",
  "Idempotency-Key",
];

/** The services and state that all endpoints share. */
export interface HttpContext {
  readonly server: RespServer;
  readonly cluster: ClusterNode;
  /** Connects to the HTTP ports of other nodes. With TLS, it trusts only the nodes' CA. */
  readonly network: Network;
  /** Whether `/metrics` is served without authentication. */
  readonly metricsOpen: boolean;
  readonly sessionPool: HttpSessionPool;
  readonly logins: Logins;
  readonly recorder: HistoryRecorder;
  readonly settings: SettingSources;
  readonly charts: ChartRecorder;
  readonly streams: StateStreams;
  readonly messages: MessageStreams;
  readonly changes: ChangeStreams;
  readonly unsent: UnsentResponses;
  readonly routes: readonly HttpRoute[];
  /** Whether the node is shutting down, so that load balancers should stop sending requests. */
  isShuttingDown(): boolean;
}

/** One request, with its authenticated user and its validated query and body. */
export interface HttpCall<Query = unknown, Body = unknown> {
  readonly context: HttpContext;
  readonly request: FastifyRequest;
  readonly reply: FastifyReply;
  readonly user: RequestUser;
  /** The format in which commands write their replies, or null if the endpoint examines them. */
  readonly format: JsonFormat | null;
  readonly query: Query;
  readonly body: Body;
}

/** The definition of one endpoint, without the types of its query and body. */
export interface HttpRoute {
  readonly method: "GET" | "PUT" | "POST" | "PATCH" | "DELETE";
  /** The path, with parameters in OpenAPI syntax, such as `/v1/keys/{key}`. */
  readonly path: string;
  readonly group: string;
  readonly summary: string;
  /** A longer description, in Markdown. */
  readonly notes?: string;
  /** The query parameters. Decimal text is converted for those that are numbers. */
  readonly query?: z.ZodObject;
  /** The schema of a JSON body, or "bytes" if the body is passed on unparsed. */
  readonly body?: z.ZodType | "bytes";
  /**
   * The body of a successful response. "none" means 204, and "events" means `text/event-stream`.
   */
  readonly response: z.ZodType | "bytes" | "text" | "none" | "events";
  /** Whether the endpoint can respond with raw bytes if the client does not request JSON. */
  readonly hasBytes?: boolean;
  /** The request headers that the endpoint reads. */
  readonly headers?: readonly (keyof typeof requestHeaders)[];
  /** The headers of a successful response. */
  readonly responseHeaders?: readonly (keyof typeof responseHeaders)[];
  /** Whether the status is 201 if the request creates the resource. */
  readonly creates?: boolean;
  /** Whether the endpoint is served without authentication. */
  readonly isOpen?: boolean;
  /**
   * A command without side effects that is run first to check the user's permissions, for endpoints
   * that run no command themselves. It is skipped if the endpoint needs no authentication.
   */
  readonly permissionCheck?: readonly string[];
  /** The arguments of `curl` in the example. `$URL` stands for the node's base URL. */
  readonly example: string;
  /**
   * Handles a request. Returns the body as bytes, text or a JSON value, or undefined for no body.
   */
  readonly run: (call: HttpCall) => unknown;
}

/**
 * Defines an endpoint, and infers the query and body types of its handler from its schemas. Unknown
 * parameters and fields are rejected, whichever kind of object the schemas declare.
 */
export function route<Query extends z.ZodObject, Body extends z.ZodType | "bytes">(
  definition: Omit<HttpRoute, "query" | "body" | "run"> & {
    readonly query?: Query;
    readonly body?: Body;
    readonly run: (
      call: HttpCall<z.output<Query>, Body extends z.ZodType ? z.output<Body> : Buffer>,
    ) => unknown;
  },
): HttpRoute {
  const { body } = definition;
  const checked = typeof body === "object" ? { ...definition, body: strict(body) } : definition;
  // The cast is safe, because the server calls `run` with the output of these schemas.
  return checked as unknown as HttpRoute;
}

/** Returns the decoded path parameter. A path has at most one. */
export function pathParameter(request: FastifyRequest): string {
  return (request.params as Readonly<Record<string, string>>)["id"] ?? "";
}

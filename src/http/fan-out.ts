// Fans a request out to the HTTP ports of the other nodes, as the same user. Each node therefore
// checks permissions itself.
import * as z from "zod";
import { limits } from "../base/limits/limits.ts";
import { sleep } from "../platform/clock.ts";
import { USERS_NOT_LOADED } from "../server/core/system-data.ts";
import { type NodeHttpResponse, type NodeHttpRequest, requestNode } from "./node-request.ts";
import { Problem } from "./problem.ts";
import type { HttpCall } from "./route.ts";
import type { NodeReport } from "../server/report/types.ts";
import { areUsersLoaded } from "../server/core/users.ts";

/**
 * The delay before a retry after status 401. The other node may not have received the public key
 * that verifies this node's tokens yet.
 */
const AUTH_RETRY_MS = 250;

const FAILURE_REASONS = [
  "offline",
  "noHttp",
  "unreachable",
  "silent",
  "refused",
  "unreadable",
] as const;

/**
 * Why a node returned no result. The values of `why` are part of the API: `silent` means a timeout,
 * `refused` an error status, and `unreadable` an invalid response.
 */
interface NodeFailure {
  readonly why: (typeof FAILURE_REASONS)[number];
  /** The HTTP status, if the node rejected the request. */
  readonly status?: number;
}

/** One node's result, or the reason why there is none. */
export type NodeResult<T> = { readonly value: T } | NodeFailure;

/** The results of all queried nodes. */
export interface GatheredResults<T> {
  readonly results: readonly { readonly node: number; readonly value: T }[];
  /** The response fields that {@link coverageShape} describes. */
  readonly covered: {
    readonly nodes: readonly number[];
    readonly missing: readonly (NodeFailure & { readonly node: number })[];
  };
}

/**
 * The schema of the fields that list which nodes a response covers. They contain only node IDs,
 * because addresses require a separate permission.
 */
export const coverageShape: z.ZodRawShape = {
  nodes: z.array(z.number()).describe("IDs of the nodes that are included in the result"),
  missing: z
    .array(
      z.object({
        node: z.number(),
        why: z.enum(FAILURE_REASONS),
        status: z.number().optional().describe("The HTTP status, if the node rejected the request"),
      }),
    )
    .describe("Nodes that are missing from the result"),
};

/** A client for one other node, used on behalf of a single incoming request. */
export class NodeHttpClient {
  readonly #call: HttpCall;
  readonly #node: NodeReport;
  readonly #loginToken: () => Promise<string | null>;
  readonly #deadlineMs: number;

  /** @param loginToken Returns the token that authenticates the requesting user. */
  constructor(call: HttpCall, node: NodeReport, loginToken: () => Promise<string | null>) {
    this.#call = call;
    this.#node = node;
    this.#loginToken = loginToken;
    this.#deadlineMs = call.context.server.clock.monotonicMs() + limits.httpNodeReplyMs;
  }

  /** Sends a GET request and validates its JSON response against a schema. */
  async json<T>(path: string, schema: z.ZodType<T>): Promise<NodeResult<T>> {
    const outcome = await this.text("GET", path);
    if (!("value" in outcome)) return outcome;
    try {
      return { value: schema.parse(JSON.parse(outcome.value)) };
    } catch (error) {
      if (error instanceof SyntaxError || error instanceof z.ZodError) return { why: "unreadable" };
      throw error;
    }
  }

  /** Sends a request. All requests of this instance share one deadline of `httpNodeReplyMs`. */
  async text(method: NodeHttpRequest["method"], path: string): Promise<NodeResult<string>> {
    if (!this.#node.isOnline) return { why: "offline" };
    if (this.#node.httpPort === 0) return { why: "noHttp" };
    const loginToken = await this.#loginToken();
    let response = await this.#send(method, path, loginToken);
    const isTokenRejected = loginToken !== null && "status" in response && response.status === 401;
    if (isTokenRejected && this.#leftMs() > 2 * AUTH_RETRY_MS) {
      const { scheduler } = this.#call.context.server;
      await sleep(scheduler, AUTH_RETRY_MS);
      response = await this.#send(method, path, loginToken);
    }
    if ("failure" in response) return { why: response.failure };
    return response.status < 300
      ? { value: response.text }
      : { why: "refused", status: response.status };
  }

  #send(
    method: NodeHttpRequest["method"],
    path: string,
    loginToken: string | null,
  ): Promise<NodeHttpResponse> {
    const { network, server } = this.#call.context;
    const { host, httpPort: port } = this.#node;
    const waitMs = Math.max(1, Math.ceil(this.#leftMs()));
    return requestNode(network, server.scheduler, { host, port, method, path, loginToken, waitMs });
  }

  #leftMs(): number {
    return this.#deadlineMs - this.#call.context.server.clock.monotonicMs();
  }
}

/**
 * Finds a node by its ID, its `HOST:PORT`, or `self`.
 * @throws Problem `NOT_FOUND`
 */
export function findNode({ context }: HttpCall, name: string): NodeReport {
  const found = context.server.node.report
    .nodes()
    .find(({ id, host, port, isSelf }) =>
      [String(id), `${host}:${port}`, `[${host}]:${port}`, ...(isSelf ? ["self"] : [])].includes(
        name,
      ),
    );
  if (found === undefined) throw new Problem("NOT_FOUND", "there is no such node");
  return found;
}

/**
 * Throws a `Problem` if this node has not loaded its users yet, because it cannot query other nodes
 * on a user's behalf before that.
 */
export function requireUsersLoaded({ context }: HttpCall): void {
  if (!areUsersLoaded(context.server)) throw Problem.ofReply(USERS_NOT_LOADED);
}

/**
 * Returns a function that issues a token for the request's user on first use, and then reuses it.
 */
export function loginTokenOf({ context, user }: HttpCall): () => Promise<string | null> {
  let made: Promise<string> | undefined;
  return async () => (user === null ? null : (made ??= context.logins.issueNodeToken(user)));
}

/**
 * Queries all nodes concurrently, or only the one in the `node` query parameter.
 *
 * @param own This node's result. The caller must check the user's permissions while computing it.
 *   An unauthorized user then causes no requests to other nodes, and cannot find out which nodes
 *   exist.
 */
export async function gather<T>(
  call: HttpCall<{ readonly node?: string | undefined }>,
  own: T,
  queryNode: (other: NodeHttpClient) => Promise<NodeResult<T>>,
): Promise<GatheredResults<T>> {
  requireUsersLoaded(call);
  const { node: name } = call.query;
  const targets =
    name === undefined ? call.context.server.node.report.nodes() : [findNode(call, name)];
  const loginToken = loginTokenOf(call);
  const outcomes = await Promise.all(
    targets
      .toSorted((left, right) => left.id - right.id)
      .map(async (node) => {
        const outcome = node.isSelf
          ? { value: own }
          : await queryNode(new NodeHttpClient(call, node, loginToken));
        return Object.assign({ node: node.id }, outcome);
      }),
  );
  const results = outcomes.flatMap((each) => ("value" in each ? [each] : []));
  const missing = outcomes.flatMap((each) => ("value" in each ? [] : [each]));
  return { results, covered: { nodes: results.map(({ node }) => node), missing } };
}

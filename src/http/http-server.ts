// The HTTP API server: a fastify application with the endpoints of `routes/`. Each endpoint is a
// record that also drives its validation and its documentation.
import fastify, { type FastifyInstance, type FastifyReply, type FastifyRequest } from "fastify";
import { limitText } from "../base/limits/limit.ts";
import { limits } from "../base/limits/limits.ts";
import { ChangeStreams } from "./change-streams.ts";
import { ChartRecorder } from "./chart-recorder.ts";
import { HttpSessionPool, type RequestUser } from "./http-session-pool.ts";
import { beginEvents, isEventSource, problemEvent } from "./event-streams.ts";
import { apiHeaders, guard, requireLocalClient, requireSameHost } from "./guard.ts";
import type { HttpPort } from "./http-port.ts";
import { Logins, type CertificateNameOf } from "./logins.ts";
import { MessageStreams } from "./message-streams.ts";
import { throwIfError, Problem } from "./problem.ts";
import { inputReader } from "./request-input.ts";
import type { HttpCall, HttpContext, HttpRoute } from "./route.ts";
import { HistoryRecorder } from "./history-recorder.ts";
import { SettingSources } from "./setting-sources.ts";
import { StateStreams } from "./state-streams.ts";
import { UnsentResponses } from "./unsent-responses.ts";
import { allRoutes } from "./routes/all-routes.ts";
import { CHANNELS_PATH } from "./routes/channels.ts";
import { KEYS_PATH } from "./routes/key-request.ts";
import { serveStaticFiles } from "./static-files.ts";
import { serveUpstash, UPSTASH_METHODS } from "./upstash/endpoint.ts";
import { isUpstashUrl, UPSTASH_PATH, upstashFailure } from "./upstash/errors.ts";
import { stateReport } from "../server/report/state-report.ts";

/** The groups of endpoints that are for operators, and so do not count as client traffic. */
const OPERATOR_GROUPS: ReadonlySet<string> = new Set([
  "Cluster",
  "Performance",
  "Monitoring",
  "Node",
  "Users",
  "Health",
  "Login",
]);

/** Options of {@link HttpServer.open}. */
export interface HttpOptions extends Pick<
  HttpContext,
  "server" | "cluster" | "network" | "metricsOpen"
> {
  readonly port: HttpPort;
  /**
   * Maps a client certificate to a user, for requests without other credentials. Undefined if
   * certificates do not identify users.
   */
  readonly certificateNameOf?: CertificateNameOf | undefined;
  /** The directory of the dashboard's files. It does not have to exist. */
  readonly pages: string;
  /** Where each setting was set at startup, by its CONFIG name. */
  readonly sources: ReadonlyMap<string, string>;
  readonly report: HttpContext["server"]["report"];
}

/** Serves the endpoints and the dashboard on an {@link HttpPort}. */
export class HttpServer {
  readonly #options: HttpOptions;
  readonly #context: HttpContext;
  /** The context for operators and the dashboard, which has its own sessions. */
  readonly #operatorContext: HttpContext;
  readonly #app: FastifyInstance;
  #isShuttingDown = false;

  private constructor(options: HttpOptions) {
    const { server, cluster, network, metricsOpen } = options;
    this.#options = options;
    this.#context = {
      server,
      cluster,
      network,
      metricsOpen,
      sessionPool: new HttpSessionPool(server),
      logins: new Logins(server, options.certificateNameOf ?? null),
      recorder: new HistoryRecorder(server),
      charts: new ChartRecorder(server),
      settings: new SettingSources(server, options.sources),
      streams: new StateStreams(server.scheduler, () => stateReport(server)),
      messages: new MessageStreams(),
      changes: new ChangeStreams(),
      unsent: new UnsentResponses(),
      routes: allRoutes,
      isShuttingDown: () => this.#isShuttingDown,
    };
    this.#operatorContext = { ...this.#context, sessionPool: new HttpSessionPool(server, false) };
    this.#app = this.#makeApp();
  }

  /** Creates the server and attaches its endpoints to the port. */
  static async open(options: HttpOptions): Promise<HttpServer> {
    const http = new HttpServer(options);
    await http.#app.ready();
    options.port.serve(
      (request, reply) => http.#app.routing(request, reply),
      options.server.options.clientsMax,
    );
    return http;
  }

  /** Makes `/readyz` report the shutdown, and ends all event streams. */
  announceShutdown(): void {
    this.#isShuttingDown = true;
    this.#context.streams.close();
    this.#context.messages.close();
    this.#context.changes.close();
  }

  /**
   * Stops accepting requests, and resolves when those in progress are complete. If they take longer
   * than `limitMs`, their connections are closed.
   */
  async close(limitMs: number): Promise<void> {
    this.announceShutdown();
    const { port, server } = this.#options;
    const deadline = server.scheduler.after(limitMs, () => port.closeConnections());
    const completed = port.release();
    server.parts.unblockAll();
    await completed;
    deadline.cancel();
    await this.#app.close();
    this.#context.sessionPool.close();
    this.#operatorContext.sessionPool.close();
    this.#context.charts.close();
    this.#context.recorder.close();
  }

  #makeApp(): FastifyInstance {
    const { pages, port } = this.#options;
    const app = fastify({
      bodyLimit: limits.httpBodyBytesMax,
      rewriteUrl: (request) => withoutName(request.url ?? "/"),
      // `HttpPort` opens and closes the server, and responds to malformed requests.
      serverFactory: () => port.firstServer,
      clientErrorHandler: () => {},
      // Otherwise, fastify loads its own schema compilers, although zod validates the requests.
      schemaController: {
        compilersFactory: { buildValidator: noSchema, buildSerializer: noSchema },
      },
    });
    // The user of a request that was authenticated before its body was read.
    app.decorateRequest("user", null);
    app.decorateRequest("isRead", false);
    app.removeAllContentTypeParsers();
    app.addContentTypeParser("*", { parseAs: "buffer" }, (_request, body, done) => {
      done(null, body);
    });
    app.addHook("onRequest", (request, reply, done) => {
      reply.headers(apiHeaders);
      const { users, node } = this.#context.server;
      if (users.isOpen && !this.#isProbe(request)) {
        if (!node.identity.loopbackOnly) requireSameHost(request.raw.socket);
        requireLocalClient(request.headers);
      }
      guard(request.method, request.headers, users.isOpen);
      done();
    });
    app.setErrorHandler((error, _request, reply) => this.#fail(error, reply));
    for (const route of allRoutes) this.#add(app, route);
    serveUpstash(app, this.#context);
    serveStaticFiles(app, pages, methodsAt);
    return app;
  }

  #add(app: FastifyInstance, route: HttpRoute): void {
    const isForOperators = OPERATOR_GROUPS.has(route.group);
    const inputOf = inputReader(route);
    const isOpen = this.#isOpen(route);
    const allowsLargeBody = route.body !== undefined && !isOpen;
    app.route({
      method: route.method,
      url: route.path.replace(/\{\w+\}/, ":id"),
      bodyLimit: allowsLargeBody ? limits.httpBodyBytesMax : limits.httpSmallBodyBytesMax,
      // Authenticate first, so that an anonymous client cannot send a large body.
      ...(allowsLargeBody ? { onRequest: (request) => this.#authenticate(request) } : {}),
      handler: async (request, reply) => {
        const isOperator = isForOperators || request.headers["kvorum-client"] === "dashboard";
        const context = isOperator ? this.#operatorContext : this.#context;
        let user: RequestUser = null;
        if (allowsLargeBody) user = request.getDecorator<RequestUser>("user");
        else if (!isOpen) {
          const found = context.logins.requiredUserOf(request);
          // The user is usually available synchronously. Skipping `await` then saves a microtask.
          user = typeof found === "object" && found !== null ? await found : found;
        }
        const { query, body } = inputOf(request);
        const call: HttpCall = { context, request, reply, user, format: null, query, body };
        if (route.permissionCheck !== undefined && !isOpen) {
          throwIfError(await context.sessionPool.reader(user, 0).call(...route.permissionCheck));
        }
        const result = await route.run(call);
        if (result === reply) return reply;
        if (result !== undefined) {
          const isBody = typeof result === "string" || Buffer.isBuffer(result);
          const sent = isBody ? result : context.unsent.serialize(call, result);
          context.unsent.add(call, sent.length);
          return sent;
        }
        if (!reply.sent && !reply.raw.headersSent) {
          reply.code(reply.statusCode === 201 ? 201 : 204).send();
        }
        return reply;
      },
    });
  }

  async #authenticate(request: FastifyRequest): Promise<void> {
    request.setDecorator("user", await this.#context.logins.requiredUserOf(request));
  }

  #isOpen({ isOpen, path }: HttpRoute): boolean {
    return isOpen === true || (path === "/metrics" && this.#options.metricsOpen);
  }

  #isProbe({ routeOptions: { url } }: FastifyRequest): boolean {
    return (
      url === "/livez" || url === "/readyz" || (url === "/metrics" && this.#options.metricsOpen)
    );
  }

  #fail(error: unknown, reply: FastifyReply): void {
    const problem = Problem.of(error) ?? problemOfFastify(error);
    if (problem === null) {
      const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
      this.#options.report("warn", "HTTP request failed", { error: text });
    }
    sendProblem(
      reply,
      problem ?? new Problem("INTERNAL", "internal error: see this node's server log"),
    );
  }
}

function noSchema(): never {
  throw new Error("no endpoint has a schema for fastify");
}

/** Returns the methods that a path supports, or an empty array if it has no endpoint. */
function methodsAt(path: string): readonly string[] {
  if (path === UPSTASH_PATH) return UPSTASH_METHODS;
  const parts = path.split("/");
  const matchesPath = (route: HttpRoute): boolean => {
    const wanted = route.path.split("/");
    const fits = (part: string, at: number): boolean => part.startsWith("{") || part === parts[at];
    return wanted.length === parts.length && wanted.every(fits);
  };
  const methods = new Set<string>(allRoutes.filter(matchesPath).map(({ method }) => method));
  if (methods.has("GET")) methods.add("HEAD");
  return [...methods].toSorted();
}

function sendProblem(reply: FastifyReply, problem: Problem): void {
  const { status } = problem;
  if (status >= 500 && isEventSource(reply.request.raw)) {
    beginEvents(reply);
    reply.raw.end(problemEvent(problem));
    return;
  }
  if (status === 503) reply.header("retry-after", "1");
  // Close the connection instead of waiting for the rest of the body.
  if (!reply.request.raw.complete) reply.header("connection", "close");
  if (isUpstashUrl(reply.request.originalUrl)) {
    const failure = upstashFailure(problem);
    if (status === 401) reply.header("www-authenticate", "Bearer");
    reply.code(failure.status).type("application/json; charset=utf-8").send(failure.body);
    return;
  }
  reply.code(status).type("application/problem+json");
  // `Basic` makes browsers prompt for a password, but the dashboard has its own login page.
  const isPage = reply.request.headers["sec-fetch-site"] !== undefined;
  if (status === 401) reply.header("www-authenticate", isPage ? "Bearer" : 'Basic realm="kvorum"');
  reply.send(JSON.stringify(problem));
}

/** Converts fastify's own client errors, such as an oversized body or a wrong length. */
function problemOfFastify(error: unknown): Problem | null {
  if (!(error instanceof Error) || !("statusCode" in error)) return null;
  const status = Number(error.statusCode);
  const most = limitText(limits.httpBodyBytesMax);
  if (status === 413)
    return new Problem("TOO_LARGE", `the body is too large: the limit is ${most}`);
  return status < 500 ? new Problem("ERR", error.message) : null;
}

/**
 * Replaces the key or channel in a URL with a placeholder. These names can be any bytes, which
 * fastify's router would refuse to decode, so their endpoints read them from the original URL.
 * The same applies to the commands in the paths of the Upstash protocol.
 */
function withoutName(url: string): string {
  if (isUpstashUrl(url)) return UPSTASH_PATH;
  const path = [KEYS_PATH, CHANNELS_PATH].find((each) => url.startsWith(each));
  return path === undefined ? url : `${path}-`;
}

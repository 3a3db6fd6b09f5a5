// CONFIG GET, SET, RESETSTAT and REWRITE, implemented on the parameter table.
import { DbError } from "../../base/errors.ts";
import { globMatches } from "../../commands/glob.ts";
import { wrongArity } from "../../commands/errors.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { Parameter } from "../config/parameter.ts";
import { SharedSettings } from "../config/shared-settings.ts";
import { writeAuditRecord } from "../core/audit.ts";
import {
  type Assignment,
  baseParameters,
  checkParameters,
  type ParameterFailure,
  findParameter,
  setParameters,
  shownValue,
} from "../config/parameters.ts";
import type { Feature } from "../core/feature.ts";
import type { RespServer } from "../core/resp-server.ts";
import { runAdminOperation } from "../core/deferred-replies.ts";
import type { Session } from "../core/session.ts";
import { appliesToAllWorkers, workerTimeoutError, withOtherWorkers } from "../core/workers.ts";
import { container, echoed, argumentText } from "./family.ts";
import type { WorkerResponses } from "../core/worker-protocol.ts";

/**
 * Signals that the reply is deferred until the change is committed or, with `--workers`, has
 * reached all worker processes of this host.
 */
const DEFERRED = "later";
const CHANGED = "CHANGED the setting's current version does not satisfy the precondition";
const VALUE_BYTES_MAX = 4096;
export const NO_REWRITE: string =
  "ERR CONFIG REWRITE is not supported. To persist a setting, add it to the file passed with " +
  "--config, or set its KVORUM_... environment variable";

/** The parameters of each server by name, with the bytes of the name. Created on first use. */
const namedByServer = new WeakMap<RespServer, ReadonlyMap<string, readonly [Parameter, Buffer]>>();

function namedParameters({ parameters }: RespServer): Map<string, [Parameter, Buffer]> {
  return new Map(parameters.map((each) => [each.name, [each, Buffer.from(each.name)]]));
}

function get({ server }: Session, args: Args, reply: ReplyWriter): void {
  const found = new Set<Parameter>();
  const named = namedByServer.getOrInsertComputed(server, namedParameters);
  for (let at = 2; at < args.count; at++) {
    // `argumentText` truncates very long patterns, which is harmless because no parameter name is
    // that long.
    const text = argumentText(args, at).toLowerCase();
    const exact = named.get(text);
    if (exact !== undefined) found.add(exact[0]);
    if (!/[*?[\\]/.test(text)) continue;
    const pattern = Buffer.from(text, "latin1");
    for (const [parameter, name] of named.values()) {
      if (globMatches(pattern, 0, pattern.length, name, 0, name.length)) found.add(parameter);
    }
  }
  reply.map(found.size);
  for (const parameter of found) {
    reply.bulkText(parameter.name);
    reply.bulkText(shownValue(parameter, server));
  }
}

/** Parses the pairs of CONFIG SET. Returns an error reply if a name is unknown or repeated. */
function assignments(server: RespServer, args: Args): Assignment[] | string {
  const given: Assignment[] = [];
  for (let at = 2; at < args.count; at += 2) {
    const parameter = findParameter(server, argumentText(args, at));
    if (parameter === undefined) {
      return `ERR Unknown option or number of arguments for CONFIG SET - '${echoed(args, at)}'`;
    }
    const text = valueText(args, at + 1);
    if (text === null) return failed(parameter.name, "argument is too long or is not valid UTF-8");
    given.push({ parameter, text });
  }
  const seen = new Set<string>();
  for (const { parameter } of given) {
    if (seen.has(parameter.name)) return failed(parameter.name, "duplicate parameter");
    seen.add(parameter.name);
  }
  return given;
}

/** Returns a value as text, or null if it is too long or not valid UTF-8. */
function valueText(args: Args, index: number): string | null {
  if (args.length(index) > VALUE_BYTES_MAX) return null;
  const bytes = Buffer.from(args.bytesAt(index));
  const text = bytes.toString("utf8");
  return Buffer.from(text, "utf8").equals(bytes) ? text : null;
}

function failed(name: string, why: string): string {
  return `ERR CONFIG SET failed (possibly related to argument '${name}') - ${why}`;
}

/**
 * Returns the parameter names for the audit log. An argument that is not formed like a name is
 * masked, because it may be a misplaced value.
 */
function namesIn(args: Args): string {
  const names: string[] = [];
  for (let at = 2; at + 1 < args.count && names.length < 16; at += 2) {
    const name = args.length(at) <= 64 ? args.text(at) : "";
    names.push(/^[a-z][a-z-]*$/i.test(name) ? name.toLowerCase() : "?");
  }
  return names.join(" ");
}

function set(session: Session, args: Args, reply: ReplyWriter): void {
  const subject = namesIn(args);
  const given = args.count % 2 === 0 ? assignments(session.server, args) : wrongArity("config|set");
  const error = typeof given === "string" ? given : change(session, given, subject, reply);
  if (error === DEFERRED) return;
  const outcome = error === "" ? "done" : "refused";
  writeAuditRecord(session, {
    command: "config|set",
    subject,
    user: session.state.user.name,
    outcome,
  });
  if (error === "") reply.ok();
  else reply.error(error);
}

/**
 * Applies the assignments. Returns an error reply, an empty string on success, or {@link DEFERRED}.
 */
function change(
  session: Session,
  given: readonly Assignment[],
  subject: string,
  reply: ReplyWriter,
): string {
  const { server } = session;
  const { precondition } = session.state;
  const isOutdated = ({ parameter: { name, get: valueOf } }: Assignment): boolean =>
    precondition?.(name, valueOf(server)) === false;
  if (given.some(isOutdated)) return CHANGED;
  const isShared = ({ parameter }: Assignment): boolean => parameter.isShared === true;
  const shared = given.filter(isShared);
  const isAllWorkers = appliesToAllWorkers(session, reply);
  // A password on one worker would not protect the port that all workers share.
  const forwarded = given.filter(({ parameter: { name, isHostWide } }) =>
    name === "requirepass" ? server.workers !== null : isAllWorkers && isHostWide,
  );
  if (shared.length + forwarded.length === 0) return errorOf(setParameters(server, given));
  const rejection = errorOf(checkParameters(server, given));
  if (rejection !== "") return rejection;
  if (session.lastEntry?.name !== "config|set") {
    const what = shared.length > 0 ? "a cluster-wide setting" : "a setting of all workers";
    const { name } = (shared[0] ?? forwarded[0]!).parameter;
    return failed(name, `${what} cannot be changed inside a transaction`);
  }
  const check = (): void => {
    if (shared.some(isOutdated)) throw new DbError("REFUSED", CHANGED);
  };
  runAdminOperation(session, subject, async () => {
    if (shared.length > 0) await server.get(SharedSettings).change(shared, check);
    const local = given.filter((each) => !isShared(each));
    const failure = errorOf(setParameters(server, local));
    const error =
      failure === "" && forwarded.length > 0 ? await forwardToWorkers(server, forwarded) : failure;
    return (late) => (error === "" ? late.ok() : late.error(error));
  });
  return DEFERRED;
}

/**
 * Sets parameters on the other workers. Resolves with an error reply, or an empty string on
 * success.
 */
async function forwardToWorkers(
  { workers }: RespServer,
  given: readonly Assignment[],
): Promise<string> {
  const texts = given.flatMap(({ parameter, text }) => [parameter.name, text]);
  const words = texts.map((text) => Buffer.from(text));
  const { silent } = await new Promise<WorkerResponses>((resolve) => {
    workers!.request({ kind: setTask.kind, words }, resolve);
  });
  return silent.length === 0 ? "" : workerTimeoutError(silent);
}

/**
 * Applies a CONFIG SET that another worker received. `args` alternates between names and values.
 */
function setForWorker(server: RespServer, args: Args): void {
  const given = Array.from({ length: args.count / 2 }, (_, at) => ({
    parameter: findParameter(server, args.text(2 * at))!,
    text: valueText(args, 2 * at + 1)!,
  }));
  const failure = setParameters(server, given);
  // This can fail if the default user was given its own password after the other worker's check.
  if (failure !== null)
    server.reportFailure("applying CONFIG SET from another worker", new Error(errorOf(failure)));
}

const setTask = { kind: "configure", run: setForWorker };
const resetTask = { kind: "resetStats", run: (server: RespServer) => server.resetStats() };

function errorOf(failure: ParameterFailure | null): string {
  return failure === null ? "" : failed(failure.name, failure.why);
}

const commands = container(
  {
    name: "config",
    group: "server",
    summary: "A container for server configuration commands.",
    since: "2.0.0",
  },
  [
    {
      name: "get",
      flags: ["admin", "noscript", "loading", "stale"],
      summary: "Returns the values of the settings that match the patterns.",
      syntax: "parameter [parameter ...]",
      complexity: "O(N) where N is the number of settings and patterns",
      since: "2.0.0",
      run: get,
    },
    {
      name: "resetstat",
      flags: ["admin", "noscript", "loading", "stale"],
      tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
      summary: "Resets the counters that INFO reports.",
      since: "2.0.0",
      run: (session, args, reply) => {
        session.server.resetStats();
        withOtherWorkers(session, resetTask, args, reply, (_results, to) => to.ok());
      },
    },
    {
      name: "rewrite",
      flags: ["admin", "noscript", "loading", "stale"],
      summary: "Refused: Kvorum never modifies its configuration file.",
      since: "2.8.0",
      run: (_session, _args, reply) => reply.error(NO_REWRITE),
    },
    {
      name: "set",
      flags: ["admin", "noscript", "loading", "stale"],
      hidesArguments: true,
      tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
      summary: "Changes one or more settings atomically.",
      syntax: "parameter value [parameter value ...]",
      complexity: "O(N) where N is the number of settings",
      since: "2.0.0",
      run: set,
    },
  ],
);

export const configFeature: Feature = {
  parts: [SharedSettings],
  commands,
  parameters: baseParameters,
  tasks: [setTask, resetTask],
};

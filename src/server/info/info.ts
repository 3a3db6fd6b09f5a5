// The INFO command: selects the requested sections and formats them.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { argumentText } from "../commands/family.ts";
import { type WorkerTask, type InfoField } from "../core/feature.ts";
import type { RespServer } from "../core/resp-server.ts";
import type { Session } from "../core/session.ts";
import { queryWorkers, appliesToAllWorkers } from "../core/workers.ts";
import { clusterSections, dataSections } from "./data-sections.ts";
import { summedSection, type InfoSection } from "./section.ts";
import { cpuSections, serverSections } from "./server-sections.ts";
import { mergeWorkerFields } from "./worker-sums.ts";
import { clusterReport, statusReport } from "../report/state-report.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { permissionErrorOf } from "../core/admission.ts";
import { hostFor } from "../commands/cluster-topology.ts";

function commandFields(server: RespServer): InfoField[] {
  const fields: InfoField[] = [];
  for (const entry of server.commands.all) {
    if (entry.calls === 0 && entry.rejectedCalls === 0) continue;
    const usec = Math.round(entry.usec);
    // Fast commands are sampled, and each sample represents the calls skipped before it. The latest
    // calls may not be covered yet, so the average is taken over the timed calls.
    const timed = entry.latency?.count ?? 0;
    const each = timed > 0 ? (entry.usec / timed).toFixed(2) : "0.00";
    fields.push([
      `cmdstat_${entry.name}`,
      `calls=${entry.calls},usec=${usec},usec_per_call=${each},` +
        `rejected_calls=${entry.rejectedCalls},failed_calls=${entry.failedCalls},` +
        `timed_calls=${timed}`,
    ]);
  }
  return fields;
}

function errorFields(server: RespServer): InfoField[] {
  const counts = [...server.writer.errorsByCode];
  return counts.map(([code, count]): InfoField => [`errorstat_${code}`, `count=${count}`]);
}

const PERCENTILES = [50, 99, 99.9];

function latencyFields(server: RespServer): InfoField[] {
  const fields: InfoField[] = [];
  for (const { name, latency } of server.commands.all) {
    if (latency === null) continue;
    const parts = PERCENTILES.map((part) => `p${part}=${latency.percentile(part).toFixed(3)}`);
    fields.push([`latency_percentiles_usec_${name}`, parts.join(",")]);
  }
  return fields;
}

/** All sections in display order. */
const sections: readonly InfoSection[] = [
  ...serverSections,
  ...dataSections,
  ...cpuSections,
  { ...summedSection("commandstats", "Commandstats", commandFields), onRequest: true },
  summedSection("errorstats", "Errorstats", errorFields),
  { name: "latencystats", title: "Latencystats", onRequest: true, fields: latencyFields },
  ...clusterSections,
];

/** The sections that any client can read during startup, before the node has loaded its users. */
const STARTUP_SECTIONS: ReadonlySet<string> = new Set([
  "server",
  "persistence",
  "replication",
  "cluster",
  "kvorum",
]);

/** Returns the sections that the arguments select, without duplicates and in display order. */
function wantedSections(args: Args): InfoSection[] {
  const names = new Set<string>();
  for (let at = 1; at < args.count; at++) names.add(argumentText(args, at).toLowerCase());
  if (names.has("all") || names.has("everything")) return [...sections];
  const byDefault = names.size === 0 || names.has("default");
  return sections.filter(
    (section) => names.has(section.name) || (byDefault && section.onRequest !== true),
  );
}

/** Replies to INFO. Unknown sections are ignored, as in Redis. */
export function info(session: Session, args: Args, reply: ReplyWriter): void {
  const { server } = session;
  const { isLoaded } = server.systemData;
  const isReport = args.count === 2 && args.is(1, "REPORT");
  if (isReport) session.state.hasRequestedReport = true;
  // The JSON reports are not regular sections and are not included in ALL, because tools that parse
  // INFO lines do not expect JSON.
  if (isLoaded && isReport) {
    reply.verbatim("txt", reportText(statusReport(server, session)));
    return;
  }
  if (isLoaded && args.count === 2 && args.is(1, "CLUSTER-REPORT")) {
    writeClusterReport(session, reply);
    return;
  }
  const selected = wantedSections(args).filter(
    ({ name }) => isLoaded || STARTUP_SECTIONS.has(name),
  );
  if (
    !appliesToAllWorkers(session, reply) ||
    selected.every(({ counts }) => counts === undefined)
  ) {
    reply.verbatim(
      "txt",
      textOf(selected, ({ fields }) => withFeatures(server, fields(server, session))),
    );
    return;
  }
  // Leave out a worker that does not respond instead of failing. Clients send INFO when they
  // connect, and disconnect if it fails.
  queryWorkers(session, infoTask, args, ({ answers }, late) => {
    const fieldsOf = ({ name, fields, counts }: InfoSection): readonly InfoField[] => {
      const own = withFeatures(server, fields(server, session));
      if (counts === undefined) return own;
      const sums = mergeWorkerFields([own, ...answers.map((result) => result.get(name) ?? [])]);
      return name === "clients" ? [...sums, ["kvorum_workers_counted", answers.length + 1]] : sums;
    };
    late.verbatim("txt", textOf(selected, fieldsOf));
  });
}

/**
 * With `--workers`, returns this worker process's fields, by section name, for an INFO that another
 * worker received.
 */
export const infoTask: WorkerTask<ReadonlyMap<string, readonly InfoField[]>> = {
  kind: "info",
  run: (server, args) =>
    new Map(
      wantedSections(args).map(({ name, counts }) => [
        name,
        withFeatures(server, counts?.(server) ?? []),
      ]),
    ),
};

type AddedFields = (server: RespServer) => readonly InfoField[];

/** What the features of each server add after a field, by its name. Created on first use. */
const addedByServer = new WeakMap<RespServer, ReadonlyMap<string, readonly AddedFields[]>>();

function addedFieldsOf({ parts }: RespServer): Map<string, AddedFields[]> {
  const all = new Map<string, AddedFields[]>();
  for (const [name, added] of parts.features.flatMap(({ infoAfter = {} }) =>
    Object.entries(infoAfter),
  ))
    all.getOrInsert(name, []).push(added);
  return all;
}

function withFeatures(server: RespServer, fields: readonly InfoField[]): InfoField[] {
  const addedAfter = addedByServer.getOrInsertComputed(server, addedFieldsOf);
  const all: InfoField[] = [];
  for (const field of fields) {
    all.push(field);
    const added = addedAfter.get(field[0]);
    if (added !== undefined) for (const fieldsOf of added) all.push(...fieldsOf(server));
  }
  return all;
}

/** Most fields rarely change, so a line is formatted again only if its field differs. */
const lastLines = new Map(
  sections.map((section) => [section, { fields: [] as readonly InfoField[], lines: [""] }]),
);

function textOf(
  selected: readonly InfoSection[],
  fieldsOf: (section: InfoSection) => readonly InfoField[],
): string {
  // Two sections have a `role`. Only the first shows it, because tools put all fields into one map.
  const hasRole = selected.some(({ name }) => name === "replication");
  const texts = selected.map((section) => {
    let fields = fieldsOf(section);
    if (hasRole && section.name === "kvorum") fields = fields.filter((each) => each[0] !== "role");
    const last = lastLines.get(section)!;
    const { lines } = last;
    for (let at = 0; at < fields.length; at++) {
      const [field, before] = [fields[at]!, last.fields[at]];
      if (field[0] === before?.[0] && field[1] === before[1]) continue;
      lines[at] = [field[0], ":", field[1], "\r\n"].join("");
    }
    lines.length = fields.length;
    last.fields = fields;
    return `# ${section.title}\r\n${lines.join("")}`;
  });
  return texts.join("\r\n");
}

function reportText(report: object): string {
  return `# Report\r\nreport:${JSON.stringify(report)}\r\n`;
}

/** The report contains node addresses, so it requires the permission for CLUSTER NODES. */
function writeClusterReport(session: Session, reply: ReplyWriter): void {
  const { server } = session;
  const nodesCommand = argsOf(["CLUSTER", "NODES"]);
  const rejection = permissionErrorOf(session, server.findCommand(nodesCommand)!, nodesCommand);
  if (rejection !== null) return reply.error(rejection);
  const report = clusterReport(server.node);
  const nodes = report.nodes.map((node) =>
    Object.assign({}, node, { host: hostFor(session, node) }),
  );
  reply.verbatim("txt", reportText({ ...report, nodes }));
}

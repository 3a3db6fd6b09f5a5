// Metrics of the process and its clients.
import type { Metric } from "../../observe/metrics-text.ts";
import type { RespServer } from "../core/resp-server.ts";

const processRows: readonly Metric<RespServer>[] = [
  {
    name: "kvorum_node_info",
    type: "gauge",
    help: "Always 1; its labels tell which node this is and what it runs.",
    labels: ["node", "version", "runtime"],
    read: ({ node: { identity } }, samples) =>
      samples.add(1, identity.nodeId, identity.version, identity.runtime),
  },
  {
    name: "process_start_time_seconds",
    type: "gauge",
    help: "When the process started, in Unix time.",
    // Always the same: alerts on restarts look for changes.
    read: (_server, samples) => samples.add(Math.round(performance.timeOrigin) / 1000),
  },
  {
    name: "process_cpu_seconds_total",
    type: "counter",
    help: "Processor time, user and system, of all threads.",
    read: ({ node }, samples) => {
      const { cpuUserSeconds, cpuSystemSeconds } = node.process();
      samples.add(cpuUserSeconds + cpuSystemSeconds);
    },
  },
  {
    name: "process_resident_memory_bytes",
    type: "gauge",
    help: "Memory of the process as the system counts it.",
    read: ({ node }, samples) => samples.add(node.process().rssBytes),
  },
  {
    name: "kvorum_certificate_end_seconds",
    type: "gauge",
    help: "When a certificate ends, in Unix time; `authority`: who signs those of others.",
    labels: ["use", "part"],
    read: ({ node }, samples) => {
      for (const { use, part, endsAtMs } of node.certificates())
        samples.add(endsAtMs / 1000, use, part);
    },
  },
  {
    name: "kvorum_system_memory_bytes",
    type: "gauge",
    help: "Memory of the machine.",
    read: ({ node }, samples) => samples.add(node.process().systemBytes),
  },
  {
    name: "kvorum_heap_bytes",
    type: "gauge",
    help: "V8's heap: `used` by objects, `total` taken from the system.",
    labels: ["state"],
    read: ({ node }, samples) => {
      const { heapUsedBytes, heapTotalBytes } = node.process();
      samples.add(heapUsedBytes, "used");
      samples.add(heapTotalBytes, "total");
    },
  },
  {
    name: "kvorum_external_bytes",
    type: "gauge",
    help: "Buffers outside V8's heap, the data among them.",
    read: ({ node }, samples) => samples.add(node.process().externalBytes),
  },
  {
    name: "kvorum_event_loop_busy_seconds_total",
    type: "counter",
    help: "Time that the event loop worked; its rate is the load of the one thread that matters.",
    read: ({ node }, samples) => samples.add(node.process().loopBusyMs / 1000),
  },
  {
    name: "kvorum_event_loop_stall_seconds",
    type: "histogram",
    help: "The longest time that the event loop stood still, of each second.",
    read: ({ cron }, samples) => samples.addHistogram(cron.stalls),
  },
];

const clientRows: readonly Metric<RespServer>[] = [
  {
    name: "kvorum_connections",
    type: "gauge",
    help: "Clients that are connected.",
    read: ({ sessions }, samples) => samples.add(sessions.counted),
  },
  {
    name: "kvorum_connections_max",
    type: "gauge",
    help: "The limit of connected clients.",
    read: ({ options }, samples) => samples.add(options.clientsMax),
  },
  {
    name: "kvorum_connections_blocked",
    type: "gauge",
    help: "Clients that wait in a blocking command or for the end of a pause.",
    read: ({ blockedCount }, samples) => samples.add(blockedCount),
  },
  {
    name: "kvorum_connections_received_total",
    type: "counter",
    help: "Connections of clients, by whether they were `accepted` or `rejected` at the limit.",
    labels: ["outcome"],
    read: ({ stats }, samples) => {
      samples.add(stats.connectionsReceived - stats.connectionsRejected, "accepted");
      samples.add(stats.connectionsRejected, "rejected");
    },
  },
  {
    name: "kvorum_network_received_bytes_total",
    type: "counter",
    help: "Bytes that came from clients.",
    read: ({ stats }, samples) => samples.add(stats.inputBytes),
  },
  {
    name: "kvorum_network_sent_bytes_total",
    type: "counter",
    help: "Bytes that went to clients.",
    read: ({ stats }, samples) => samples.add(stats.outputBytes),
  },
];

/** Metrics of the process and its clients. */
export const processMetrics: readonly Metric<RespServer>[] = [...processRows, ...clientRows];

// The Prometheus metrics for the process and its client connections.
import type { Metric } from "../../telemetry/metrics-text.ts";
import type { RespServer } from "../core/resp-server.ts";

const processRows: readonly Metric<RespServer>[] = [
  {
    name: "kvorum_node_info",
    type: "gauge",
    help: "Always 1. The labels give the node ID, the Kvorum version and the runtime.",
    labels: ["node", "version", "runtime"],
    read: ({ node: { identity } }, samples) =>
      samples.add(1, identity.nodeId, identity.version, identity.runtime),
  },
  {
    name: "process_start_time_seconds",
    type: "gauge",
    help: "Start time of the process, in Unix time.",
    // This value must be constant, because restart alerts fire when it changes.
    read: (_server, samples) => samples.add(Math.round(performance.timeOrigin) / 1000),
  },
  {
    name: "process_cpu_seconds_total",
    type: "counter",
    help: "User and system CPU time of all threads.",
    read: ({ node }, samples) => {
      const { cpuUserSeconds, cpuSystemSeconds } = node.process();
      samples.add(cpuUserSeconds + cpuSystemSeconds);
    },
  },
  {
    name: "process_resident_memory_bytes",
    type: "gauge",
    help: "Resident set size (RSS) of the process.",
    read: ({ node }, samples) => samples.add(node.process().rssBytes),
  },
  {
    name: "kvorum_certificate_end_seconds",
    type: "gauge",
    help:
      "Expiration time of a TLS certificate, in Unix time. `use` is `clients` or `nodes`. " +
      "`part` is `certificate` for this node's certificate, or `authority` for the certificate " +
      "authority (CA).",
    labels: ["use", "part"],
    read: ({ node }, samples) => {
      for (const { use, part, endsAtMs } of node.certificates())
        samples.add(endsAtMs / 1000, use, part);
    },
  },
  {
    name: "kvorum_system_memory_bytes",
    type: "gauge",
    help: "Memory of the host, or the memory limit of the container if that is lower.",
    read: ({ node }, samples) => samples.add(node.process().systemBytes),
  },
  {
    name: "kvorum_heap_bytes",
    type: "gauge",
    help: "Size of the V8 heap: `used` by objects, and `total` allocated from the system.",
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
    help: "Memory of buffers outside the V8 heap, including the dataset.",
    read: ({ node }, samples) => samples.add(node.process().externalBytes),
  },
  {
    name: "kvorum_event_loop_busy_seconds_total",
    type: "counter",
    help:
      "Time that the event loop was busy. Its rate is the utilization of the main thread, from " +
      "0 to 1.",
    read: ({ node }, samples) => samples.add(node.process().loopBusyMs / 1000),
  },
  {
    name: "kvorum_event_loop_stall_seconds",
    type: "histogram",
    help: "Longest event loop stall in each second.",
    read: ({ cron }, samples) => samples.addHistogram(cron.stalls),
  },
];

const clientRows: readonly Metric<RespServer>[] = [
  {
    name: "kvorum_connections",
    type: "gauge",
    help: "Connected clients.",
    read: ({ sessions }, samples) => samples.add(sessions.counted),
  },
  {
    name: "kvorum_connections_max",
    type: "gauge",
    help: "Maximum number of connected clients (`maxclients`).",
    read: ({ options }, samples) => samples.add(options.clientsMax),
  },
  {
    name: "kvorum_connections_blocked",
    type: "gauge",
    help: "Clients that are waiting in a blocking command or for `CLIENT PAUSE` to end.",
    read: ({ parts }, samples) => samples.add(parts.blockedCount),
  },
  {
    name: "kvorum_connections_received_total",
    type: "counter",
    help: "Client connections that were `accepted`, or `rejected` because of `maxclients`.",
    labels: ["outcome"],
    read: ({ stats }, samples) => {
      samples.add(stats.connectionsReceived - stats.connectionsRejected, "accepted");
      samples.add(stats.connectionsRejected, "rejected");
    },
  },
  {
    name: "kvorum_network_received_bytes_total",
    type: "counter",
    help: "Bytes received from clients.",
    read: ({ stats }, samples) => samples.add(stats.inputBytes),
  },
  {
    name: "kvorum_network_sent_bytes_total",
    type: "counter",
    help: "Bytes sent to clients.",
    read: ({ stats }, samples) => samples.add(stats.outputBytes),
  },
];

export const processMetrics: readonly Metric<RespServer>[] = [...processRows, ...clientRows];

// The INFO sections about the process and its clients: server, clients, memory, cpu and modules.
import { REDIS_VERSION } from "../../base/redis-version.ts";
import { MODULES } from "../../commands/modules.ts";
import type { NodeIdentity } from "../node-view.ts";
import type { RespServer } from "../core/resp-server.ts";
import type { Session } from "../core/session.ts";
import { modeOf } from "../core/standalone.ts";
import type { InfoField } from "../core/feature.ts";
import { summedSection, humanBytes, type InfoSection, ratio, zeros } from "./section.ts";
import { allocatedBytes } from "../report/state-report.ts";
import { UsedMemory } from "./used-memory.ts";

const DAY_SECONDS = 86_400;
/** These are reported as 0, because the memory of Lua does not count as data. */
const SCRIPT_MEMORY_FIELDS = [
  "used_memory_lua",
  "used_memory_vm_eval",
  "used_memory_lua_human",
  "used_memory_vm_functions",
  "used_memory_vm_total",
  "used_memory_vm_total_human",
  "used_memory_functions",
];
/** The LRU clock of Redis has 24 bits and counts seconds. */
const LRU_CLOCK_END = 2 ** 24;

function serverFields(server: RespServer, session: Session): InfoField[] {
  const { identity } = server.node;
  const wallMs = server.clock.wallMs();
  const uptime = Math.floor((server.clock.monotonicMs() - server.startedMs) / 1000);
  return [
    ["redis_version", REDIS_VERSION],
    ["redis_git_sha1", "00000000"],
    ["redis_git_dirty", 0],
    ["redis_build_id", "0"],
    ["redis_mode", modeOf(session)],
    ["server_name", "kvorum"],
    ["kvorum_version", identity.version],
    ["os", identity.os],
    ["arch_bits", 64],
    ["monotonic_clock", "libuv hrtime"],
    ["multiplexing_api", "libuv"],
    ["atomicvar_api", "none"],
    ["gcc_version", "0.0.0"],
    ["runtime", identity.runtime],
    ["process_id", identity.processId],
    ["process_supervised", "no"],
    ["run_id", identity.runId],
    ["tcp_port", identity.port],
    ["http_port", identity.httpPort],
    ...mappingFields(identity),
    ["server_time_usec", Math.floor(wallMs * 1000)],
    ["uptime_in_seconds", uptime],
    ["uptime_in_days", Math.floor(uptime / DAY_SECONDS)],
    ["hz", 1],
    ["configured_hz", 1],
    ["lru_clock", Math.floor(wallMs / 1000) % LRU_CLOCK_END],
    ["executable", identity.executable],
    ["config_file", identity.configFile],
    ["io_threads_active", identity.ioThreads > 0 ? 1 : 0],
    ["listener0", listenerText(identity)],
  ];
}

function listenerText({ bind, port }: NodeIdentity): string {
  return ["name=tcp", ...bind.map((host) => `bind=${host}`), `port=${port}`].join(",");
}

function clientFields(server: RespServer): InfoField[] {
  let queryMax = 0;
  let unsentMax = 0;
  for (const session of server.sessions.values()) {
    queryMax = Math.max(queryMax, session.queryBufferBytes);
    unsentMax = Math.max(unsentMax, session.connection.bufferedBytes);
  }
  return [
    ["connected_clients", server.sessions.counted],
    ["cluster_connections", Math.max(0, server.node.report.nodeCount() - 1)],
    ["maxclients", server.options.clientsMax],
    ["client_recent_max_input_buffer", queryMax],
    ["client_recent_max_output_buffer", unsentMax],
    ["blocked_clients", server.parts.blockedCount],
    ["kvorum_pending_bytes", server.backend.pendingBytes],
  ];
}

function memoryFields(server: RespServer): InfoField[] {
  const { node } = server;
  const keyspace = node.keyspace();
  const process = node.process();
  const { usedBytes: used, peakBytes: peak } = server.get(UsedMemory).sample(keyspace);
  const allocated = allocatedBytes(node, keyspace);
  const maximum = node.settings.maxMemoryBytes;
  const waiting = clientBufferBytes(server);
  const heapGap = process.heapTotalBytes - process.heapUsedBytes;
  return [
    ["used_memory", used],
    ["used_memory_human", humanBytes(used)],
    ["used_memory_rss", process.rssBytes],
    ["used_memory_rss_human", humanBytes(process.rssBytes)],
    ["used_memory_peak", peak],
    ["used_memory_peak_human", humanBytes(peak)],
    ["used_memory_peak_perc", `${ratio(used * 100, peak)}%`],
    ["used_memory_overhead", 0],
    ["used_memory_startup", 0],
    ["used_memory_dataset", keyspace.liveBytes],
    ["used_memory_dataset_perc", `${ratio(keyspace.liveBytes * 100, used)}%`],
    ["used_memory_tokens", keyspace.tokenBytes],
    ["allocator_allocated", allocated - heapGap],
    ["allocator_active", allocated],
    ["allocator_resident", process.rssBytes],
    ["total_system_memory", process.systemBytes],
    ["total_system_memory_human", humanBytes(process.systemBytes)],
    ...zeros(SCRIPT_MEMORY_FIELDS),
    ["maxmemory", maximum],
    ["maxmemory_human", humanBytes(maximum)],
    ["maxmemory_policy", node.settings.maxMemoryPolicy],
    ["allocator_frag_ratio", ratio(allocated, allocated - heapGap)],
    ["allocator_frag_bytes", heapGap],
    ["allocator_rss_ratio", ratio(process.rssBytes, allocated)],
    ["allocator_rss_bytes", process.rssBytes - allocated],
    ["rss_overhead_ratio", "1.00"],
    ["rss_overhead_bytes", 0],
    ["mem_fragmentation_ratio", ratio(process.rssBytes, allocated)],
    ["mem_fragmentation_bytes", process.rssBytes - allocated],
    ["mem_not_counted_for_evict", keyspace.heldBytes],
    ["mem_replication_backlog", 0],
    ["mem_total_replication_buffers", 0],
    ["mem_clients_slaves", 0],
    ["mem_clients_normal", waiting],
    ["mem_cluster_links", 0],
    ["mem_aof_buffer", server.backend.pendingBytes],
    ["mem_allocator", "v8"],
    ["active_defrag_running", 0],
    ["lazyfree_pending_objects", 0],
    ["lazyfreed_objects", 0],
    ["kvorum_rss_peak_bytes", process.rssPeakBytes],
    ["kvorum_reserved_bytes", keyspace.reservedBytes],
    ["kvorum_dead_bytes", keyspace.deadBytes],
    ["kvorum_held_bytes", keyspace.heldBytes],
    ["kvorum_heap_used_bytes", process.heapUsedBytes],
    ["kvorum_heap_total_bytes", process.heapTotalBytes],
    ["kvorum_external_bytes", process.externalBytes],
  ];
}

/** Returns the total input and output that is buffered in client connections. */
export function clientBufferBytes({ sessions }: RespServer): number {
  let bytes = 0;
  for (const each of sessions.values())
    bytes += each.queryBufferBytes + each.connection.bufferedBytes;
  return bytes;
}

function cpuFields(server: RespServer): InfoField[] {
  const process = server.node.process();
  return [
    ["used_cpu_sys", process.cpuSystemSeconds.toFixed(6)],
    ["used_cpu_user", process.cpuUserSeconds.toFixed(6)],
    ["used_cpu_sys_children", "0.000000"],
    ["used_cpu_user_children", "0.000000"],
    ["used_cpu_sys_main_thread", process.threadSystemSeconds.toFixed(6)],
    ["used_cpu_user_main_thread", process.threadUserSeconds.toFixed(6)],
  ];
}

/** The sections at the start of the reply. */
export const serverSections: readonly InfoSection[] = [
  { name: "server", title: "Server", fields: serverFields },
  summedSection("clients", "Clients", clientFields),
  summedSection("memory", "Memory", memoryFields),
];

const MODULE_FIELDS = MODULES.map(({ name, ver }): [string, string] => [
  "module",
  `name=${name},ver=${ver},api=1,filters=0,usedby=[],using=[],options=[]`,
]);

/** The sections on CPU time and modules. */
export const cpuSections: readonly InfoSection[] = [
  summedSection("cpu", "CPU", cpuFields),
  { name: "modules", title: "Modules", fields: () => MODULE_FIELDS },
];

/** Reports the outside address of a node whose client port or HTTP port is mapped. */
function mappingFields({ announced, port, httpPort }: NodeIdentity): [string, string | number][] {
  if (announced === undefined || announced.client + announced.http === 0) return [];
  return [
    ["announced_host", announced.host],
    ["announced_port", announced.client || port],
    ["announced_http_port", httpPort && (announced.http || httpPort)],
  ];
}

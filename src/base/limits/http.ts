// Limits for the HTTP API.
import { KIB, type Limit, MIB } from "./limit.ts";

/** The names of the limits in {@link httpLimits}. */
export type HttpLimit =
  | "httpBodyBytesMax"
  | "httpSmallBodyBytesMax"
  | "httpJsonBytesMax"
  | "httpUnsentBytesMax"
  | "httpUnsentHardBytesMax"
  | "httpBatchCommandsMax"
  | "httpBatchResultBytesMax"
  | "httpPipelineCommandsMax"
  | "eventsPerKindMax"
  | "analysisKeysMax"
  | "analysisStepKeys"
  | "analysisMsMax"
  | "analysisScanKeysMax"
  | "analysisLargestKeys"
  | "analysisGroupsMax"
  | "analysisPrefixesMax"
  | "analysisPrefixBytesMax"
  | "analysisSessions"
  | "httpSessionsMax"
  | "httpSessionIdleMs"
  | "httpNodeReplyMs"
  | "httpNodeReplyBytesMax"
  | "revokedLoginsMax";

/** The value and documentation of each HTTP limit. */
export const httpLimits: Record<HttpLimit, Limit> = {
  httpBodyBytesMax: {
    value: 64 * MIB,
    unit: "bytes",
    description: "Size of a request body, which is buffered in memory before it is used.",
    whenExceeded: "The request is rejected with status 413.",
  },
  httpSmallBodyBytesMax: {
    value: 16 * KIB,
    unit: "bytes",
    description: "Size of a request body that is read before the client has authenticated.",
    whenExceeded: "The request is rejected with status 413.",
  },
  httpJsonBytesMax: {
    value: 96 * MIB,
    unit: "bytes",
    description: "Size of a JSON response, in which a control character takes 6 bytes.",
    whenExceeded:
      "A read is rejected with status 413. A write has run, and fails with `UNCERTAIN`.",
  },
  httpUnsentBytesMax: {
    value: 256 * MIB,
    unit: "bytes",
    description: "Memory for large responses that clients receive slowly (soft limit).",
    whenExceeded:
      "Large reads are rejected with status 503 for clients that still have a large response " +
      "pending.",
  },
  httpUnsentHardBytesMax: {
    value: (of) => 2 * of("httpUnsentBytesMax"),
    unit: "bytes",
    description: "Memory for large responses that clients receive slowly (hard limit).",
    whenExceeded: "All large reads are rejected with status 503.",
  },
  httpBatchCommandsMax: {
    value: 10_000,
    unit: "number",
    description:
      "Commands in one `/v1/batch` or `/v1/transaction` request. Bounds the response time.",
    whenExceeded: "The request is rejected with status 400.",
  },
  httpBatchResultBytesMax: {
    value: 64 * MIB,
    unit: "bytes",
    description: "Memory for the results of one `/v1/batch` request.",
    whenExceeded: "The remaining commands are not executed, and their results report this.",
  },
  httpPipelineCommandsMax: {
    value: 256,
    unit: "number",
    description:
      "Commands of a `/v1/batch` request that are in flight together. Each may have a large " +
      "result.",
    whenExceeded: "The remaining commands run when these have completed.",
    isInternal: true,
  },
  eventsPerKindMax: {
    value: 1_000,
    unit: "number",
    description: "Cluster events of one kind that a node keeps in memory.",
    whenExceeded: "The oldest event of that kind is dropped.",
  },
  analysisScanKeysMax: {
    value: 2_000_000,
    unit: "number",
    description: "Size of a database of which a memory analysis measures every key by default.",
    whenExceeded: "It measures a sample, unless it has a prefix or is a full scan.",
  },
  analysisKeysMax: {
    value: 10_000,
    unit: "number",
    description: "Size of the sample of a memory analysis.",
    whenExceeded: "A request for a larger one fails with status 400.",
  },
  analysisStepKeys: {
    value: 32,
    unit: "number",
    description: "Slots that a memory analysis samples in one step, and keys of each.",
    whenExceeded: "Other clients run before the next step.",
    isInternal: true,
  },
  analysisMsMax: {
    value: 20_000,
    unit: "ms",
    description: "Duration of a memory analysis, unless it is a full scan.",
    whenExceeded: "The estimate uses the keys so far, and has `isTruncated` set.",
  },
  analysisLargestKeys: {
    value: 50,
    unit: "number",
    description: "Keys that a memory analysis lists.",
    whenExceeded: "The smaller ones count only in their groups.",
  },
  analysisGroupsMax: {
    value: 4_096,
    unit: "number",
    description: "Prefixes that a memory analysis sums at the same time.",
    whenExceeded: "The smaller half counts as other keys, and `prefixErrorBytes` bounds the error.",
  },
  analysisPrefixesMax: {
    value: 50,
    unit: "number",
    description: "Prefixes that a memory analysis lists.",
    whenExceeded: "The smaller ones are summed as other keys.",
  },
  analysisPrefixBytesMax: {
    value: 256,
    unit: "bytes",
    description: "Length of a prefix in a memory analysis.",
    whenExceeded: "The key counts as one without a prefix.",
  },
  analysisSessions: {
    value: 16,
    unit: "number",
    description: "Concurrent sessions of a memory analysis in a sharded cluster.",
    whenExceeded: "Further commands wait for earlier ones.",
    isInternal: true,
  },
  httpSessionsMax: {
    value: 1_000,
    unit: "number",
    description:
      "Sessions that are kept in memory for applications, and as many for operators. The " +
      "requests of one user share sessions.",
    whenExceeded: "An idle session is closed, and is created again when it is needed.",
    isInternal: true,
  },
  httpSessionIdleMs: {
    value: 60_000,
    unit: "ms",
    description: "Time for which an unused session is kept in memory.",
    whenExceeded: "The session is closed.",
    isInternal: true,
  },
  httpNodeReplyMs: {
    value: 2_000,
    unit: "ms",
    description:
      "Time that a request for the statistics of all nodes waits for an unresponsive node.",
    whenExceeded: "The response lists that node as missing.",
  },
  httpNodeReplyBytesMax: {
    value: 64 * MIB,
    unit: "bytes",
    description: "Size of the statistics that are accepted from another node.",
    whenExceeded: "The response lists that node as missing.",
  },
  revokedLoginsMax: {
    value: 4_096,
    unit: "number",
    description:
      "Logouts of one user within 12 hours. Each stays in the system data until its login would " +
      "have expired.",
    whenExceeded: "The user's oldest logins are also revoked.",
  },
};

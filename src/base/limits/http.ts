// Limits of the HTTP port.
import { KIB, type Limit, MIB } from "./limit.ts";

/** Their names. */
export type HttpLimit =
  | "httpBodyBytesMax"
  | "httpSmallBodyBytesMax"
  | "httpUnsentBytesMax"
  | "httpUnsentOfAllBytesMax"
  | "httpBatchCommandsMax"
  | "httpBatchResultBytesMax"
  | "httpPipelineCommandsMax"
  | "httpSessionsMax"
  | "httpSessionIdleMs"
  | "httpNodeAnswerMs"
  | "httpNodeAnswerBytesMax"
  | "endedLoginsMax";

/** What each of them says of itself. */
export const http: Record<HttpLimit, Limit> = {
  httpBodyBytesMax: {
    value: 64 * MIB,
    unit: "bytes",
    protects: "memory: a body is gathered before it is used",
    beyond: "the request is refused with 413",
  },
  httpSmallBodyBytesMax: {
    value: 16 * KIB,
    unit: "bytes",
    protects: "memory, from those who have not logged in",
    beyond: "the request is refused with 413",
  },
  httpUnsentBytesMax: {
    value: 256 * MIB,
    unit: "bytes",
    protects: "memory for long answers that their readers take slowly",
    beyond:
      "reads with long answers are refused with 503 to those who have not taken one of theirs",
  },
  httpUnsentOfAllBytesMax: {
    value: (of) => 2 * of("httpUnsentBytesMax"),
    unit: "bytes",
    protects: "the same, from many readers",
    beyond: "all reads with long answers are refused with 503",
  },
  httpBatchCommandsMax: {
    value: 10_000,
    unit: "number",
    protects: "the time in which a request is answered",
    beyond: "/v1/batch and /v1/transaction are refused with 400",
  },
  httpBatchResultBytesMax: {
    value: 64 * MIB,
    unit: "bytes",
    protects: "memory for the results of /v1/batch",
    beyond: "the rest of the commands does not run, and its results say so",
  },
  httpPipelineCommandsMax: {
    value: 256,
    unit: "number",
    protects: "memory: all of them may have long results",
    beyond: "the other commands of a /v1/batch follow when these are answered",
  },
  httpSessionsMax: {
    value: 1_000,
    unit: "number",
    protects: "memory for the sessions that requests of one user share",
    beyond: "an idle one ends, and begins anew when it is needed",
  },
  httpSessionIdleMs: {
    value: 60_000,
    unit: "ms",
    protects: "the same, from users who do not come back",
    beyond: "a session that no request has used for as long ends",
  },
  httpNodeAnswerMs: {
    value: 2_000,
    unit: "ms",
    protects: "the time in which figures of all nodes are answered, from a node that hangs",
    beyond: "the answer names that node as missing",
  },
  httpNodeAnswerBytesMax: {
    value: 64 * MIB,
    unit: "bytes",
    protects: "memory for what another node tells of its figures",
    beyond: "the answer names that node as missing",
  },
  endedLoginsMax: {
    value: 4_096,
    unit: "number",
    protects: "the data that all nodes share: it holds logouts until their logins would have ended",
    beyond: "with more logouts of one user in 12 hours his oldest logins end, too",
  },
};

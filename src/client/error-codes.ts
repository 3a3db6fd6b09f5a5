// Lets applications test the code of an error in a way that the compiler checks.
import { codeOf, type DbError } from "../base/errors.ts";

/**
 * The codes of docs/reference/errors.md, and those that Kvorum shares with Redis. `DbError.code` is
 * a plain string, because a script or a newer server can return any other code.
 */
export type ErrorCode =
  | "BACKUP_BUSY"
  | "BACKUP_DAMAGED"
  | "BACKUP_FAILED"
  | "BACKUP_FOREIGN"
  | "BACKUP_KEY"
  | "BACKUP_NEWER"
  | "BAD_CALL"
  | "BAD_CERTIFICATE"
  | "BAD_COMMAND"
  | "BAD_CONFIG"
  | "BAD_ENTRY"
  | "BAD_FILE"
  | "BAD_OPTION"
  | "BAD_REPLY"
  | "BAD_RULE"
  | "BAD_URL"
  | "BUSY"
  | "BUSYGROUP"
  | "BUSYKEY"
  | "CANNOT_FOLLOW"
  | "CLOSED"
  | "CLUSTERDOWN"
  | "CONFLICT"
  | "CONNECT_FAILED"
  | "CROSSSLOT"
  | "DISCONNECTED"
  | "DIVERGED"
  | "EBUSY"
  | "ERR"
  | "EXECABORT"
  | "IDENTITY_CORRUPT"
  | "INVALIDOBJ"
  | "JOB_LOST"
  | "JOIN_REFUSED"
  | "JOIN_STATE_CORRUPT"
  | "KEPT_CORRUPT"
  | "LOADING"
  | "LOCKED"
  | "LOCK_LOST"
  | "LOGIN_FAILED"
  | "LOG_LOST"
  | "MAX_CLIENTS"
  | "MEMORY_ADDRESS_LIMIT"
  | "MISCONF"
  | "MOVED"
  | "NOAUTH"
  | "NODE_FAILED"
  | "NOFEED"
  | "NOGROUP"
  | "NOPERM"
  | "NOPROTO"
  | "NOSCRIPT"
  | "NOTBUSY"
  | "NOT_A_DATA_DIRECTORY"
  | "NOT_CONFIRMED"
  | "NOT_DIVIDED"
  | "NOT_DRAINED"
  | "NOT_EMPTY"
  | "NOT_LEADER"
  | "NOT_WRITABLE"
  | "NO_BACKUP"
  | "NO_CODEC"
  | "NO_FEED"
  | "NO_HTTP"
  | "NO_IDENTITY"
  | "NO_KEYS"
  | "NO_LEADER"
  | "NO_LOCKS"
  | "NO_MOMENT"
  | "NO_ROOM"
  | "NO_STATUS"
  | "NO_SUCH_USER"
  | "OOM"
  | "ORIGINAL_RUNS"
  | "OTHER_CLUSTER"
  | "OTHER_ENGINE"
  | "PEER_CLOSED"
  | "PEER_LISTEN_FAILED"
  | "PEER_REFUSED"
  | "PEER_TIMEOUT"
  | "PEER_UNREACHABLE"
  | "RAFT_CONF_DAMAGED"
  | "RAFT_CONF_INVALID"
  | "RAFT_STATE_DAMAGED"
  | "READONLY"
  | "REDIS_DATA"
  | "REFUSED"
  | "RESTORE_UNFINISHED"
  | "RUN_CORRUPT"
  | "S3_DENIED"
  | "S3_NO_BUCKET"
  | "S3_REFUSED"
  | "S3_UNAVAILABLE"
  | "SHARDS_CORRUPT"
  | "SHORT_WRITE"
  | "SKIP_RECORD_CORRUPT"
  | "SNAPSHOT_CORRUPT"
  | "SNAPSHOT_MISSING"
  | "TAKEN_OVER"
  | "TOKENUSED"
  | "TOOOLD"
  | "TOO_LARGE"
  | "TOO_OLD"
  | "TRYAGAIN"
  | "UNBLOCKED"
  | "UNCERTAIN"
  | "UNKILLABLE"
  | "UNREACHABLE"
  | "UNSAFE_BIND"
  | "VALUES_FAILED"
  | "VALUE_CORRUPT"
  | "WAL_CORRUPT"
  | "WAL_FAILED"
  | "WAL_VERSION"
  | "WRONGPASS"
  | "WRONGTYPE";

/**
 * Returns whether a value is a `DbError` with one of the given codes. Unlike a comparison with
 * `error.code`, a misspelled code does not compile.
 *
 * @example
 * try {
 *   await db.incr("visits");
 * } catch (error) {
 *   if (!hasErrorCode(error, "UNCERTAIN")) throw error;
 * }
 */
export function hasErrorCode<Code extends ErrorCode>(
  error: unknown,
  ...codes: readonly [Code, ...Code[]]
): error is DbError & Readonly<Record<"code", Code>> {
  // An application can load both the ES module and the CommonJS build, each with its own class.
  return codes.includes(codeOf(error) as Code) && (error as Error).name === "DbError";
}

// Keeps the workers of Celery and RQ running while the quorum is lost. They exit at any error that
// redis-py does not treat as a connection problem. See docs/internals/outcomes.md.
import type { Args } from "../../resp/args.ts";
import { AS_LOADING } from "../../resp/error-replies.ts";
import { followsRedirects } from "./redirection.ts";
import type { Session } from "./session.ts";
import { isKvorumLibrary } from "./session-state.ts";

/** Releases of redis-py before 5.0 send no name. */
const PYTHON_CLIENT = /^($|redis-py|valkey-py)/;
const OUTAGE = /^(CLUSTERDOWN |TRYAGAIN .* not executed$)/;
/** Celery's lists for priorities and its index of delivered tasks, and RQ's queues. */
// oxlint-disable-next-line no-control-regex -- Celery separates the priority with these bytes.
const WORKER_KEY = /\x06\x16\d$|unacked_index$|^rq:queue:/;
const WORKER_KEY_BYTES_MAX = 256;

function mayBeRedisPy(session: Session): boolean {
  const { state } = session;
  if (!state.onMainPort || !PYTHON_CLIENT.test(state.libraryName)) return false;
  const isForCluster = state.hasRequestedTopology || state.hasRequestedClusterInfo;
  return !isForCluster && !isKvorumLibrary(state) && !followsRedirects(session);
}

/**
 * Returns the error with which the client learns that the node has not executed a command.
 * redis-py reconnects after `LOADING`, and may resend its whole pipeline, so only a command that
 * was sent alone gets that code.
 */
export function errorForClient(session: Session, error: string, isAlone: boolean): string {
  return isAlone && OUTAGE.test(error) && mayBeRedisPy(session) ? AS_LOADING + error : error;
}

/** Whether an argument is a key with which a worker fetches or acknowledges its jobs. */
export function isWorkerKey(session: Session, args: Args, index: number): boolean {
  if (args.length(index) > WORKER_KEY_BYTES_MAX) return false;
  return WORKER_KEY.test(args.text(index)) && mayBeRedisPy(session);
}

// The admin operations of standby replication: making this cluster a standby of a primary cluster,
// and promoting it. The messages of thrown errors are error replies.
import { DbError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits/limits.ts";
import { DATABASE_COUNT } from "../../../storage/keyspace.ts";
import { sleep } from "../../../platform/clock.ts";
import { textOf } from "../../../resp/reply-reader.ts";
import type { RespServer } from "../../core/resp-server.ts";
import { LocalClient, OWNER } from "../../local-client.ts";
import type { Promotion } from "../../report/types.ts";
import {
  INITIAL_POSITION,
  isNewer,
  type StandbyState,
  StandbyStateStore,
  type PrimaryConfig,
  SUPERSEDED,
  recoveryPointOf,
  rejectsReads,
  CONFIRMATION_KEY,
} from "./standby-state.ts";
import { hostName, isPrimaryBusy, PrimaryLink } from "./primary-link.ts";

const POLL_MS = 20;
const USE_FORCE = "use --force to promote it with the data that it has";

function rejection(why: string): DbError {
  return new DbError("REFUSED", `ERR ${why}`);
}

/**
 * Updates the standby state. Retries on conflicts with `StandbyReader`, which updates it
 * continuously.
 */
async function updateState(
  server: RespServer,
  update: (store: StandbyStateStore) => Promise<void>,
) {
  const endMs = server.clock.monotonicMs() + limits.promoteMsMax;
  for (;;) {
    try {
      return await update(new StandbyStateStore(server.systemData));
    } catch (error) {
      const isLate = server.clock.monotonicMs() > endMs;
      if (!(error instanceof DbError) || error.code !== SUPERSEDED || isLate) throw error;
    }
    await requestConfirmation(server);
  }
}

/**
 * Makes this cluster a standby. If it already replicates from the same primary, updates the
 * addresses and resumes replication that has stopped.
 */
export async function startStandby(server: RespServer, source: PrimaryConfig): Promise<void> {
  const followerId = server.node.identity.clusterId;
  const name = source.hosts.map(({ host, port }) => hostName(host, port)).join(",");
  const sourceId = await primaryIdOf(server, source);
  await updateState(server, async (store) => {
    const { state } = store;
    const confirmedTurn = server.systemData.get(CONFIRMATION_KEY);
    const resumed = {
      stage: "following",
      name,
      problem: null,
      isForced: false,
      confirmedTurn,
    } as const;
    if (state === null || state.stage === "promoted") {
      await requireEmpty(server);
      const start = { sourceId, followerId, changes: state?.changes ?? 0, isLoading: true };
      await store.put({ ...INITIAL_POSITION, ...resumed, ...start, confirmedMs: 0 }, { source });
    } else if (state.stage === "promoting")
      throw rejection("this standby cluster is being promoted");
    else if (state.sourceId === sourceId) {
      const reads = { isLoading: rejectsReads(state), isStopChecked: false };
      await store.put({ ...state, ...resumed, ...reads, followerId }, { source });
    } else {
      const how = "Promote this cluster and delete its data first";
      throw rejection(
        `this cluster is already a standby of another primary cluster, at ${state.name}. ` + how,
      );
    }
  });
}

/**
 * Validates the primary and returns its cluster ID. Retries for a limited time while it is busy.
 */
async function primaryIdOf(server: RespServer, source: PrimaryConfig): Promise<string> {
  const endMs = server.clock.monotonicMs() + limits.standbyStartMsMax;
  for (let delayMs = limits.standbyRetryMs; ; delayMs *= 2) {
    let link: PrimaryLink | null = null;
    try {
      link = await PrimaryLink.open(server, source);
      return await link.check(null);
    } catch (error) {
      if (!(error instanceof DbError)) throw error;
      if (!isPrimaryBusy(error) || server.clock.monotonicMs() >= endMs) {
        throw rejection(`cannot replicate from the primary cluster: ${error.message}`);
      }
    } finally {
      link?.close();
    }
    await sleep(
      server.scheduler,
      Math.max(0, Math.min(delayMs, endMs - server.clock.monotonicMs())),
    );
  }
}

async function requireEmpty(server: RespServer): Promise<void> {
  const client = new LocalClient(server, { remote: "following", user: OWNER, isShared: true });
  try {
    const databases = Array.from({ length: DATABASE_COUNT }, (_, database) => `${database}`);
    const replies = await client.callAll(databases.flatMap((at) => [["SELECT", at], ["DBSIZE"]]));
    const error = replies.find(({ kind }) => kind === "error");
    if (error !== undefined) throw new DbError("REFUSED", textOf(error));
    const keys = replies.reduce((sum, reply) => sum + (Number(textOf(reply)) || 0), 0);
    if (keys === 0) return;
    const has = `this cluster has ${keys} ${keys === 1 ? "key" : "keys"}`;
    throw rejection(
      "only an empty cluster can become a standby, but " +
        `${has}. To delete all keys, run FLUSHALL`,
    );
  } finally {
    client.close();
  }
}

/** Promotes this standby cluster. Resolves when this node accepts writes. */
export async function promote(server: RespServer, isForced: boolean): Promise<Promotion> {
  requirePromotable(new StandbyStateStore(server.systemData).state, isForced);
  const isCaughtUp = await catchUp(server);
  await updateState(server, async (store) => {
    const state = requirePromotable(store.state, isForced);
    if (!state.isWhole && !isForced)
      throw rejection(
        `this standby has only a part of a large change from ${state.name}. Wait until it is ` +
          `complete, or ${USE_FORCE}`,
      );
    const isWhole = state.isWhole && !hasFailed(state);
    await store.put({
      ...state,
      stage: "promoting",
      isForced,
      isWhole,
      isLoading: rejectsReads(state),
    });
  });
  const state = await waitFor(server, limits.promoteMsMax, ({ stage }) => stage !== "promoting");
  if (state.stage === "stopped") requirePromotable(state, false);
  if (state.stage !== "promoted") {
    const why = state.problem ?? "the last changes have not been applied to all shards yet";
    throw new DbError(
      "UNCERTAIN",
      `UNCERTAIN the promotion is still pending and will complete as soon as possible: ${why}`,
    );
  }
  const [timeMs, newerKeys] = [recoveryPointOf(state), state.ahead.filter(isNewer).length];
  return { source: state.name, timeMs, isCaughtUp, newerKeys };
}

/** Whether a change has failed in the data that clients read. */
function hasFailed({ stage, resync }: StandbyState): boolean {
  return stage === "stopped" && resync === undefined;
}

function requirePromotable(state: StandbyState | null, isForced: boolean): StandbyState {
  if (state === null || state.stage === "promoted") {
    throw rejection("this cluster is not a standby");
  }
  if (isForced) return state;
  if (hasFailed(state)) {
    throw rejection(
      `replication has stopped, possibly in the middle of a transaction (${USE_FORCE}): ` +
        `${state.problem}`,
    );
  }
  if (state.copiedKeys !== null)
    throw rejection(
      `this standby has only an incomplete snapshot of ${state.name}. Wait until it is ` +
        `complete, or ${USE_FORCE}`,
    );
  return state;
}

/**
 * Stores a new token under `CONFIRMATION_KEY` and returns it. The reader then pauses briefly, and
 * records the token in the standby state once it has all changes.
 */
async function requestConfirmation({ random, systemData }: RespServer): Promise<string> {
  const token = `${random.uint32()}.${random.uint32()}`;
  await systemData.set(CONFIRMATION_KEY, token);
  return token;
}

/**
 * Waits a limited time for all writes that the primary has acknowledged so far. Returns false if
 * some may be missing. It also waits while replication is stalled, because the next attempt or the
 * next node of the primary often succeeds.
 */
async function catchUp(server: RespServer): Promise<boolean> {
  const token = await requestConfirmation(server);
  const isOver = ({ confirmedTurn, stage, copiedKeys }: StandbyState): boolean =>
    confirmedTurn === token || stage === "stopped" || copiedKeys !== null;
  return (await waitFor(server, limits.catchUpMsMax, isOver)).confirmedTurn === token;
}

/** Returns the standby state once it satisfies `isWanted`, or after `msMax`. */
async function waitFor(
  server: RespServer,
  msMax: number,
  isWanted: (state: StandbyState) => boolean,
): Promise<StandbyState> {
  const endMs = server.clock.monotonicMs() + msMax;
  for (;;) {
    const state = new StandbyStateStore(server.systemData).state!;
    if (isWanted(state) || server.clock.monotonicMs() >= endMs) return state;
    await sleep(server.scheduler, POLL_MS);
  }
}

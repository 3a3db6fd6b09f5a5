// Test helpers for list-append histories: a parser, a random generator, and a brute-force check of
// strict serializability.
import type { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import { latestEffectAt, type Outcome } from "../history.ts";
import { readsOf, type ListStep, type ListTransaction } from "../list-transactions.ts";

/**
 * Parses lines such as `1 0..5 append x 1, read y [2 3]`. A line ends with its outcome if that is
 * not `ok`.
 */
export function parseTransactions(lines: readonly string[]): ListTransaction[] {
  return lines.map((line) => {
    const parts = /^(\d+) ([\d.]+?)\.\.([\d.]*) (.*?)(?: (applied|failed|unknown))?$/.exec(line);
    if (parts === null) throw new Error(`not a transaction: ${line}`);
    const [, client, invoked, returned, steps, outcome = "ok"] = parts;
    const texts = steps!.split(", ");
    const action = texts.map(parseStep);
    return {
      client: Number(client),
      invokedAt: Number(invoked),
      returnedAt: returned === "" ? Infinity : Number(returned),
      keys: [...new Set(action.map(({ key }) => key))],
      action,
      outcome: outcome as Outcome,
      reply: outcome === "ok" ? texts.map(parseList) : null,
    };
  });
}

function parseStep(text: string): ListStep {
  const [kind, key = "", element] = text.split(" ");
  return kind === "append" ? { kind, key, element: Number(element) } : { kind: "read", key };
}

function parseList(text: string): number[] | null {
  const list = /\[(.*)\]/.exec(text)?.[1];
  if (list === undefined) return null;
  return list === "" ? [] : list.split(" ").map(Number);
}

/**
 * Whether some order of the transactions, with some subset of the indeterminate ones, is consistent
 * with real time and with all replies.
 */
export function isSerializableByBruteForce(history: readonly ListTransaction[]): boolean {
  return canFinish(
    new Map(),
    history.filter(({ outcome }) => outcome !== "failed"),
  );
}

type Lists = ReadonlyMap<string, readonly number[]>;

function canFinish(lists: Lists, open: readonly ListTransaction[]): boolean {
  if (open.every(({ outcome }) => outcome === "unknown")) return true;
  return open.some((next) => {
    const rest = open.filter((one) => one !== next);
    if (rest.some((one) => latestEffectAt(one) < next.invokedAt)) return false;
    const after = runTransaction(lists, next);
    return after !== null && canFinish(after, rest);
  });
}

/** Returns the lists after the transaction, or null if its replies do not match. */
function runTransaction(before: Lists, transaction: ListTransaction): Lists | null {
  const lists = new Map(before);
  const reads = readsOf(transaction);
  for (const step of transaction.action) {
    const list = lists.get(step.key) ?? [];
    if (step.kind === "append") lists.set(step.key, [...list, step.element]);
    else if (transaction.outcome === "ok" && reads.shift()!.list.join() !== list.join())
      return null;
  }
  return lists;
}

/** The parameters of a generated history. */
export interface ListHistoryOptions {
  readonly transactionCount: number;
  readonly clientCount: number;
  readonly keyCount: number;
  readonly stepsMax: number;
  /** The fraction of transactions that are indeterminate, from 0 to 1. */
  readonly unknownShare: number;
}

/**
 * Generates a valid history, in which each transaction runs at one instant between its invocation
 * and its return.
 */
export function randomTransactions(
  random: SimRandom,
  shape: ListHistoryOptions,
): ListTransaction[] {
  const lists = new Map<string, number[]>();
  const freeAt = Array.from({ length: shape.clientCount }, () => random.fraction());
  const plans = Array.from({ length: shape.transactionCount }, (_, place) => {
    const client = place % shape.clientCount;
    const invokedAt = freeAt[client]! + random.fraction();
    const returnedAt = invokedAt + random.fraction() * 5;
    freeAt[client] = returnedAt + 0.001;
    const runsAt = invokedAt + (returnedAt - invokedAt) * random.fraction();
    return { client, invokedAt, returnedAt, runsAt };
  });
  let element = 0;
  return plans
    .toSorted((a, b) => a.runsAt - b.runsAt)
    .map(({ client, invokedAt, returnedAt }) => {
      const isUnknown = random.chance(shape.unknownShare);
      const happens = !isUnknown || random.chance(0.5);
      const action: ListStep[] = [];
      const reply: (number[] | null)[] = [];
      for (let count = random.between(1, shape.stepsMax); count > 0; count--) {
        // The range of keys shifts over time, so that the lists stay short.
        const key = `k${random.between(0, shape.keyCount - 1) + Math.floor(element / 200)}`;
        const list = lists.get(key) ?? [];
        lists.set(key, list);
        if (random.chance(0.5)) {
          action.push({ kind: "append", key, element: ++element });
          if (happens) list.push(element);
          reply.push(null);
        } else {
          action.push({ kind: "read", key });
          reply.push([...list]);
        }
      }
      const keys = [...new Set(action.map((step) => step.key))];
      return isUnknown
        ? { client, invokedAt, returnedAt: Infinity, keys, action, outcome: "unknown", reply: null }
        : { client, invokedAt, returnedAt, keys, action, outcome: "ok", reply };
    });
}

// Runs an optimistic transaction: it repeats the callback until its reads were of one state, and
// only then delivers the callback's result or error.
import { aBoolean, aFunction, aSignal, checked, integerFrom, orInfinity } from "../input/checks.ts";
import { checkOptions } from "../input/options.ts";
import type { OrderedLink } from "../order/ordered-link.ts";
import { Attempt } from "./attempt.ts";
import { SIZE_CHANGED } from "./collection-sizes.ts";
import { Committer } from "./commit.ts";
import { NO_RESULT } from "./no-result.ts";
import { Transaction, type TransactionOptions } from "./transaction.ts";

const CHECKS = { attempts: orInfinity(integerFrom(1)), once: aBoolean, signal: aSignal };

/** See `Database.transaction`. */
export async function transact<T>(
  link: OrderedLink,
  run: (tx: Transaction) => Promise<T> | T,
  options: TransactionOptions,
): Promise<T> {
  checkOptions("db.transaction", options, CHECKS);
  checked("the callback of db.transaction", run, aFunction);
  const { attempts, once, signal } = options;
  const committer = new Committer(link, { attempts, once, rollsBack: true });
  for (;;) {
    signal?.throwIfAborted();
    const attempt = new Attempt(link);
    const outcome = await runCallback(attempt, run, options);
    if (attempt.reads === 0) return resultOf(outcome);
    try {
      signal?.throwIfAborted();
      // Do not commit after a failed read, even if `run` caught the error and continued.
      const commits = outcome.status === "fulfilled" && attempt.failure === null;
      if (!(await (commits ? attempt.commit(committer) : attempt.validate()))) {
        await committer.afterConflict();
        continue;
      }
    } catch (error) {
      await (error === SIZE_CHANGED ? committer.afterConflict() : committer.afterError(error));
      continue;
    } finally {
      attempt.close();
    }
    const result = resultOf(outcome);
    if (attempt.failure !== null) throw attempt.failure;
    return result;
  }
}

/**
 * Runs the callback. If it reads nothing, this also commits its writes, as an atomic batch. A
 * callback that awaits nothing thus keeps its place among the calls on its keys.
 */
async function runCallback<T>(
  attempt: Attempt,
  run: (tx: Transaction) => Promise<T> | T,
  { once, signal }: TransactionOptions,
): Promise<PromiseSettledResult<T>> {
  const { link, writes, steps } = attempt;
  let outcome = null as PromiseSettledResult<T> | null;
  const running = (async (): Promise<void> => {
    try {
      const value = await run(new Transaction(attempt));
      outcome = { status: "fulfilled", value: (value === NO_RESULT ? undefined : value) as T };
    } catch (reason) {
      outcome = { status: "rejected", reason };
    }
    await attempt.finish(outcome.status === "fulfilled");
  })();
  if (attempt.reads > 0) return running.then(() => outcome!);
  const commitIfComplete = async (): Promise<boolean> => {
    const { length } = writes;
    if (length === 0 || attempt.reads > 0 || outcome?.status === "rejected") return false;
    const isWithdrawn = (): boolean =>
      outcome?.status !== "fulfilled" ||
      attempt.reads > 0 ||
      writes.length > length ||
      signal?.aborted === true;
    const options = { rollsBack: true, once, steps, isWithdrawn };
    return (await link.atomic(writes.toCommit(), options)) !== null;
  };
  const [early] = await Promise.allSettled([commitIfComplete(), running]);
  if (attempt.reads > 0) return outcome!;
  if (!resultOf(early) && !(await commitIfComplete())) signal?.throwIfAborted();
  return outcome!;
}

function resultOf<T>(outcome: PromiseSettledResult<T>): T {
  if (outcome.status === "rejected") throw outcome.reason;
  return outcome.value;
}

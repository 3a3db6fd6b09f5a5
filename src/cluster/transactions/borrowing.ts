// Has the lenders of a transaction lend their keys.
import { limits } from "../../base/limits/limits.ts";
import { bytesText } from "../../base/sizes.ts";
import type { ShardNames } from "../../commands/log/leader-requests.ts";
import {
  type LentKeys,
  type Loan,
  type LoanFlags,
  type LoanPart,
  LoanStatus,
  namesBefore,
  type NamesToLend,
} from "../../commands/log/loan-format.ts";
import { lendArguments, lendKeysCommand, readLent } from "../../commands/log/loans.ts";
import { type Failure, gaveUp, refused } from "../../replica/outcome.ts";
import { bytesOf, GONE, type LogPort } from "./log-port.ts";
import { invariant } from "../../base/invariant.ts";

/** What the lenders have said. */
export interface Borrowed {
  /** Of all of them, by their numbers; else why not: a `LoanStatus`, or what the client is told. */
  readonly parts: LoanPart[] | number | Failure;
  /** Whoever did not say that it has lent nothing may have. */
  readonly lenders: readonly number[];
}

/** Of an operation whose keys hold too much. */
export function tooLarge(): Failure {
  return refused(
    "ERR the keys of this command are in several shards and hold more than " +
      `${bytesText(limits.loanBytesMax)}: a hash tag keeps them in one`,
  );
}

/**
 * Asks all lenders at once when the loan is hasty; else upwards, so that nobody waits in a circle.
 */
export async function borrowAll(
  port: LogPort,
  loan: Loan,
  home: number,
  asked: readonly ShardNames[],
  flags: LoanFlags,
): Promise<Borrowed> {
  invariant(
    asked.every(({ shard }, at) => shard < (asked[at + 1]?.shard ?? home)),
    "who waits holds locks only in shards with lower numbers",
  );
  const parts: LoanPart[] = [];
  const lenders: number[] = [];
  let failure: number | Failure | null = null;
  let bytes = 0;
  const ask = async ({ shard, names }: ShardNames): Promise<void> => {
    const answer = await port.run(shard, lendKeysCommand, lendArguments(loan, home, names, flags));
    const reply = answer === GONE ? Uint8Array.of(LoanStatus.elsewhere) : bytesOf(answer);
    const lent = reply === null ? null : readLent(reply);
    if (typeof lent === "number") {
      failure ??= lent;
      return;
    }
    lenders.push(shard);
    // Whatever became of this step, the operation has not happened.
    if (lent === null) failure = answer.outcome === "notDone" ? answer : gaveUp("shard", false);
    else {
      parts.push(flags.hasAllKeys ? withNames(shard, names, lent) : { shard, names, ...lent });
      bytes += parts.at(-1)!.content.length;
      if (bytes > limits.loanBytesMax) failure ??= LoanStatus.tooLarge;
    }
  };
  if (flags.noWait) await Promise.all(asked.map(ask));
  else {
    for (const lender of asked) {
      await ask(lender);
      if (failure !== null) break;
    }
  }
  return { parts: failure ?? parts.sort((left, right) => left.shard - right.shard), lenders };
}

/** What a shard has lent with all its keys. */
function withNames(shard: number, { system }: NamesToLend, lent: LentKeys): LoanPart {
  const { keys, content } = namesBefore(lent.content);
  return { ...lent, shard, names: { keys, system }, content };
}

// Gives lenders back what is theirs, and has a home forget what all of them have. Nothing is sent
// twice here: what gets lost stands in a record, which `settler.ts` finds.
import { plantedBugs } from "../../base/planted-bugs.ts";
import { askHomeCommand } from "../../commands/log/leader-requests.ts";
import { isLed, type Loan, type LoanId, type LoanOutcome } from "../../commands/log/loan-format.ts";
import {
  declineArguments,
  declineLoanCommand,
  forgetArguments,
  forgetLoansCommand,
  readDeclined,
  returnArguments,
  returnKeysCommand,
} from "../../commands/log/loans.ts";
import { bytesOf, GONE, type LogPort } from "./log-port.ts";
import { invariant } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";

const NOTHING = new Uint8Array(0);

/** What has become of a loan. */
export interface LoanEnd {
  readonly timeMs: number;
  /** For the lenders at which something has changed. */
  readonly outcomes: readonly LoanOutcome[];
}

/** Of a loan that has changed nothing, and never will. */
export const UNCHANGED: LoanEnd = { timeMs: 0, outcomes: [] };

/** Of one node. */
export class Returns {
  readonly #port: LogPort;
  /** By home: loans that it may forget. */
  readonly #over = new Map<number, LoanId[]>();

  constructor(port: LogPort) {
    this.#port = port;
  }

  /** Tells lenders; true when all have confirmed it. */
  async giveBack(
    loan: Loan,
    home: number,
    lenders: readonly number[],
    { timeMs, outcomes }: LoanEnd,
  ): Promise<boolean> {
    invariant(!lenders.includes(home), "a home lends itself nothing");
    const answers = lenders.map((lender) => {
      const changes = outcomes.find(({ shard }) => shard === lender)?.changes ?? NOTHING;
      return this.#port.run(lender, returnKeysCommand, returnArguments(loan, timeMs, changes));
    });
    if (plantedBugs.forgottenEarly) await this.#forgetAt(home, [loan]);
    // A shard that has ended had no keys out.
    const isThere = (await Promise.all(answers)).every(
      (answer) => answer.outcome === "done" || answer === GONE,
    );
    if (!isThere || outcomes.length === 0) return isThere;
    const over = this.#over.get(home) ?? [];
    over.push(loan);
    this.#over.set(home, over);
    const isLarge = outcomes.some(({ changes }) => changes.length > limits.keptChangesBytesMax);
    if (isLarge || over.length >= limits.endedLoansMax) await this.#forgetAt(home);
    return true;
  }

  /** Asks a loan's home what became of it, and tells a lender. False: that is not over yet. */
  async settle(loan: LoanId, home: number, lender: number): Promise<boolean> {
    const question = isLed(loan) ? askHomeCommand : declineLoanCommand;
    const answer = await this.#port.run(home, question, declineArguments(loan, lender));
    const bytes = bytesOf(answer);
    if (bytes === null && answer !== GONE) return false;
    // A home ends when all that it kept is where it belongs.
    const { timeMs, changes } =
      bytes === null ? { timeMs: 0, changes: NOTHING } : readDeclined(bytes);
    const args = returnArguments({ ...loan, below: 0 }, timeMs, changes);
    const back = await this.#port.run(lender, returnKeysCommand, args);
    return back.outcome === "done" || back === GONE;
  }

  /** Lets homes forget what is over; now and then. */
  async forget(): Promise<void> {
    await Promise.all([...this.#over.keys()].map((home) => this.#forgetAt(home)));
  }

  async #forgetAt(home: number, loans = this.#over.get(home)): Promise<void> {
    this.#over.delete(home);
    if (loans !== undefined) await this.#port.run(home, forgetLoansCommand, forgetArguments(loans));
  }
}

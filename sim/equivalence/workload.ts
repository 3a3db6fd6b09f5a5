// The equivalence workload: whatever its configuration and its faults, Kvorum must answer like a
// single server. Each client sends random pipelines on private keys to both, and compares them.
import { textOf } from "../../src/resp/reply-reader.ts";
import type { CheckResult, Finding } from "../checkers/history.ts";
import type { InvariantName } from "../invariants/names.ts";
import type { WorkloadClient } from "../workloads/client.ts";
import type { Workload } from "../workloads/workload.ts";
import type { ReferenceConnection } from "./comparison.ts";
import { type Dialect, Draw, type KeySet } from "./draw.ts";
import { kindsOf } from "./generators.ts";
import { SCRIPT_SETUP } from "./scripts.ts";
import { Session, type SessionHost } from "./session.ts";

/** The server whose replies are right by definition. It starts empty, and has no other clients. */
export interface Reference {
  readonly dialect: Dialect;
  connect(): Promise<ReferenceConnection>;
  /** Called after the last comparison. */
  close?(): void;
}

export interface EquivalenceOptions {
  /**
   * The total size of the large values in one pipeline. Values are drawn around every limit up to
   * this size. The default keeps a transaction below the lowest simulated `transactionBytesMax`.
   */
  readonly pipelineBytesMax?: number;
  /** The number of commands after which the workload only compares the final contents. */
  readonly commandsMax?: number;
  /** Whether another workload of the run fills the memory on purpose. */
  readonly isFilledByOthers?: () => boolean;
}

const PIPELINE_BYTES_MAX = 40_000;
/** Other workloads use databases 0 to 2, and flush and swap 1 and 2. */
const SHARED_DATABASES = [0, 3] as const;
/** The first of each pair of databases that one session at a time has for itself. */
const OWN_DATABASES = [8, 10, 12, 14];
/** The average number of pipelines after which a client continues with other kinds of keys. */
const SESSION_ROUNDS = 25;
/** Longer than an election, so that most commands that wait for one get their reply. */
export const REPLY_TIMEOUT_MS = 12_000;
/**
 * What a step counts toward the command budget of a run. Its real number of commands would leave
 * little for the other workloads, so `commandsMax` bounds those.
 */
const COMMANDS_PER_STEP = 4;
const RETRY_MS = 100;

export class EquivalenceWorkload implements Workload {
  readonly name: string = "equivalence";
  readonly rule: InvariantName = "replies match a single node";
  /** Any error may occur, because the comparison checks it against the reference. */
  readonly expectedErrors: readonly RegExp[] = [/^/];
  /** The number of sessions that ended because the outcome of a write was unknown. */
  abandonedSessions = 0;
  /** Whether OOM is a normal reply. */
  protected readonly fillsMemory: boolean = false;
  readonly #reference: Reference;
  readonly #pipelineBytesMax: number;
  readonly #isFilledByOthers: () => boolean;
  #commandsLeft: number;
  readonly #sessions = new Map<WorkloadClient, Session>();
  readonly #freeDatabases = [...OWN_DATABASES];
  readonly #findings: Finding[] = [];
  #sessionCount = 0;
  #comparedCount = 0;

  readonly #host: SessionHost = {
    mayBeFull: () => this.fillsMemory || this.#isFilledByOthers(),
    onFinding: (finding) => this.#findings.push(finding),
    onCompared: (exchanges) => (this.#comparedCount += exchanges.length),
  };

  constructor(reference: Reference, options: EquivalenceOptions = {}) {
    this.#reference = reference;
    this.#pipelineBytesMax = options.pipelineBytesMax ?? PIPELINE_BYTES_MAX;
    this.#isFilledByOthers = options.isFilledByOthers ?? (() => false);
    this.#commandsLeft = options.commandsMax ?? Infinity;
  }

  async prepare(client: WorkloadClient): Promise<void> {
    const connection = await this.#reference.connect();
    const error = (await connection.send(SCRIPT_SETUP)).find(({ kind }) => kind === "error");
    if (error !== undefined) throw new Error(`the reference rejects a script: ${textOf(error)}`);
    connection.close();
    await client.sendUntilOk(...SCRIPT_SETUP);
  }

  async step(client: WorkloadClient): Promise<number> {
    if (this.#commandsLeft <= 0) return COMMANDS_PER_STEP;
    const session = this.#sessions.get(client) ?? (await this.#startSession(client));
    const count = await session.step();
    this.#commandsLeft -= count;
    const isDone =
      session.isValid &&
      client.random.chance(1 / SESSION_ROUNDS) &&
      (await session.compareContents(true));
    if (isDone || !session.isValid) {
      const { ownsDatabases, databases } = session.draw.keys;
      if (!session.isValid) this.abandonedSessions++;
      else if (ownsDatabases) this.#freeDatabases.push(databases[0]);
      session.close();
      this.#sessions.delete(client);
    }
    return COMMANDS_PER_STEP;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    const finish = async (session: Session): Promise<void> => {
      while (session.isValid && !(await session.compareContents(false)))
        await client.sleep(RETRY_MS);
      session.close();
    };
    await Promise.all([...this.#sessions.values()].map(finish));
    this.#sessions.clear();
    this.#reference.close?.();
  }

  check(): CheckResult[] {
    return [{ checkedCount: this.#comparedCount, findings: this.#findings, undecided: [] }];
  }

  async #startSession(client: WorkloadClient): Promise<Session> {
    const { random } = client;
    const { dialect } = this.#reference;
    const own = random.chance(0.4) ? this.#freeDatabases.shift() : undefined;
    // The main types are listed twice, because they have the most commands with several keys.
    const kinds = [...kindsOf(dialect), ...(["string", "list", "set", "zset", "hash"] as const)];
    const keys: KeySet = {
      prefix: `eq${++this.#sessionCount}.${random.between(0, 999)}:`,
      tags: random.chance(0.75) ? "none" : random.chance(0.6) ? "number" : "all",
      kinds: Array.from(
        { length: random.between(2, 4) },
        () => kinds[random.between(0, kinds.length - 1)]!,
      ),
      databases: own === undefined ? SHARED_DATABASES : [own, own + 1],
      ownsDatabases: own !== undefined,
    };
    const draw = new Draw(random, keys, dialect, this.#pipelineBytesMax);
    // The session has its own connection, because it changes the connection's state.
    const subject = client.createSubscriber(() => {}, REPLY_TIMEOUT_MS);
    const session = new Session(draw, subject, await this.#reference.connect(), this.#host);
    this.#sessions.set(client, session);
    return session;
  }
}

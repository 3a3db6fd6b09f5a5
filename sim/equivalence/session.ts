// One client's pipelines on one set of private keys. The session ends when the contents of its keys
// become unknown, or when it has found a difference.
import { itemsOf, type ReplyValue, textOf } from "../../src/resp/reply-reader.ts";
import type { Finding } from "../checkers/history.ts";
import { isEarlyTimeout } from "../invariants/progress.ts";
import { allSucceeded, type WorkloadClient } from "../workloads/client.ts";
import {
  hasSmallReplyTable,
  isReplyQueueFull,
  isReplyTableFull,
} from "../workloads/error-replies.ts";
import {
  compare,
  describeExchange,
  type Exchange,
  exchangesOf,
  hasInnerRejection,
  isRejection,
  isUnknown,
  type ReferenceConnection,
} from "./comparison.ts";
import type { Draw, Words } from "./draw.ts";
import type { Call } from "./generators.ts";
import { comparable, show } from "./normalize.ts";
import {
  contentsPipeline,
  control,
  drawBurst,
  drawPipeline,
  firstPipeline,
  hasToken,
  type Unit,
} from "./pipelines.ts";

const BURST_CHANCE = 0.3;
const RETRIES_MAX = 6;
const RETRY_MS_MAX = 200;
/** The maximum pause between the socket writes of one pipeline. */
const PAUSE_MS_MAX = 3;
/** The number of recent exchanges that a finding shows. */
const HISTORY_MAX = 40;

/** What a session needs from its workload. */
export interface SessionHost {
  /** Whether memory may be full, so that any write can be rejected. */
  mayBeFull(): boolean;
  onFinding(finding: Finding): void;
  onCompared(exchanges: readonly Exchange[]): void;
}

export class Session {
  readonly draw: Draw;
  /** False once the keys may differ from those of the reference. */
  isValid = true;
  readonly #client: WorkloadClient;
  readonly #reference: ReferenceConnection;
  readonly #host: SessionHost;
  /** The commands that restore the connection's state after a reconnection, by their names. */
  readonly #state = new Map<string, Words>();
  readonly #history: Exchange[] = [];
  /** The number of the connection that has the state. */
  #connection = -1;

  /** @param client A client that nothing else uses during the session. */
  constructor(
    draw: Draw,
    client: WorkloadClient,
    reference: ReferenceConnection,
    host: SessionHost,
  ) {
    this.draw = draw;
    this.#client = client;
    this.#reference = reference;
    this.#host = host;
  }

  close(): void {
    this.#client.disconnect();
    this.#reference.close();
  }

  /** Sends and compares a random pipeline or a burst of them. Returns the number of commands. */
  async step(): Promise<number> {
    const { draw } = this;
    const { databases, ownsDatabases } = draw.keys;
    const database = Number(this.#state.get("SELECT")?.[1] ?? 0);
    const isAtHome = databases.includes(database);
    const isFirst = draw.round === 0;
    draw.startRound(ownsDatabases && isAtHome);
    const maySilence =
      !this.#client.hadFaultWithin(0) && !this.#host.mayBeFull() && !hasSmallReplyTable();
    const isBurst = !isFirst && draw.random.chance(BURST_CHANCE);
    const pipelines = isBurst
      ? drawBurst(draw)
      : [isFirst ? firstPipeline(draw) : drawPipeline(draw, maySilence)];
    if (!isAtHome) pipelines[0]!.unshift([control("SELECT", `${databases[0]}`)]);
    for (const units of pipelines) if (this.isValid) await this.#run(units);
    if (draw.random.chance(0.05)) this.#client.disconnect();
    return pipelines.flat(2).length;
  }

  /**
   * Compares the names and the contents of all keys. Returns false if a read failed.
   *
   * @param deletes Whether to delete the keys afterward.
   */
  async compareContents(deletes: boolean): Promise<boolean> {
    const { keys } = this.draw;
    const databases = [...new Set([0, ...keys.databases])];
    const lists = await this.#reference.send([
      ...databases.flatMap((number) => [
        ["SELECT", `${number}`],
        ["KEYS", `${keys.prefix}*`],
      ]),
      this.#state.get("SELECT") ?? ["SELECT", "0"],
    ]);
    const existing = databases.map((number, at): [number, string[]] => [
      number,
      itemsOf(lists[2 * at + 1])
        .map(textOf)
        .toSorted(),
    ]);
    return (await this.#run(contentsPipeline(this.draw, existing, deletes))) !== null;
  }

  /** Runs a pipeline on both servers. Returns the replies if the subject ran every command. */
  async #run(units: readonly Unit[]): Promise<ReplyValue[] | null> {
    if (units.length === 0 || !(await this.#connect())) return null;
    const [startMs, period] = [this.#client.nowMs(), this.#client.faultFreeId()];
    const results = await this.#send(units);
    const tookMs = this.#client.nowMs() - startMs;
    // The period also ends when a connection between nodes is reset.
    const isQuiet =
      period !== null &&
      period === this.#client.faultFreeId() &&
      !this.#client.hadFaultWithin(tookMs);
    this.#remember(results.flat());
    for (const exchange of results.flat()) this.#checkError(exchange, isQuiet, tookMs);

    const isOpen = (unit: readonly Exchange[]): boolean =>
      unit.some((exchange) => isUnknown(exchange) || (exchange.reply === "silent" && !isQuiet));
    const firstOpen = results.findIndex(isOpen);
    const known = firstOpen < 0 ? results : results.slice(0, firstOpen);
    await this.#compare(known);
    if (firstOpen >= 0) {
      await this.#resolve(units.slice(firstOpen));
      return null;
    }
    if (hasToken(units.at(-1)!) && this.draw.random.chance(0.4))
      await this.#repeat(results.at(-1)!);
    const replies = results.flat().map(({ reply }) => reply);
    if (!this.isValid || replies.some(isRejection)) return null;
    return replies.filter((reply) => typeof reply !== "string");
  }

  /** Connects if necessary, and restores the state that the reference's connection has. */
  async #connect(): Promise<boolean> {
    const client = this.#client;
    if (!(await client.ensureConnected())) return false;
    if (client.number === this.#connection) return true;
    if (allSucceeded(await client.send(["PING"], ...this.#state.values()))) {
      this.#connection = client.number;
      return true;
    }
    client.disconnect();
    await client.sleep(client.random.between(1, RETRY_MS_MAX));
    return false;
  }

  /** Sends a pipeline in one or more socket writes, which may or may not wait for replies. */
  async #send(units: readonly Unit[]): Promise<Exchange[][]> {
    const client = this.#client;
    const { random } = client;
    const commands = units.flat().map(({ words }) => words);
    const isWhole = random.chance(0.6) || commands.some((words) => words[1] === "REPLY");
    const replies: ReplyValue[] = [];
    const sent: Promise<unknown>[] = [];
    while (commands.length > 0) {
      const part = commands.splice(0, isWhole ? commands.length : random.between(1, 8));
      sent.push(client.sendWithCallback((reply) => replies.push(reply), ...part));
      if (commands.length === 0) break;
      await (random.chance(0.4) ? sent.at(-1) : client.sleep(random.fraction() * PAUSE_MS_MAX));
    }
    await Promise.all(sent);
    return exchangesOf(units, replies);
  }

  #checkError(exchange: Exchange, isQuiet: boolean, tookMs: number): void {
    const { call, reply } = exchange;
    if (typeof reply === "string") return;
    if (!mayHaveEffect(call) && reply.kind === "error" && reply.text.startsWith("UNCERTAIN"))
      this.#report("a read has an unknown outcome", describeExchange(exchange));
    if (!call.isWrite && reply.kind === "error" && isReplyQueueFull(reply.text)) return;
    const isFailure = isRejection(reply) || hasInnerRejection(reply);
    if (!isQuiet || !isFailure || this.#isAtLimit(call, show(reply))) return;
    if (!isEarlyTimeout(show(reply), tookMs, this.#client.explainedWithin(tookMs)))
      this.#report("a command fails without a fault", describeExchange(exchange));
  }

  /** Whether a failure is due to a limit that a command can reach without any fault. */
  #isAtLimit({ words }: Call, reply: string): boolean {
    if (isReplyTableFull(reply)) return true;
    // The memory for stored replies is shared with other clients, so it can be full at any time.
    return reply.includes("OOM ") && (this.#host.mayBeFull() || words[0] === "KV.ONCE");
  }

  async #compare(units: readonly (readonly Exchange[])[]): Promise<void> {
    if (!this.isValid) return;
    const finding = await compare(
      units,
      this.#reference,
      this.draw.dialect,
      this.#host.mayBeFull(),
    );
    if (finding !== null) this.#report(finding.rule, finding.text);
    this.#host.onCompared(units.flat());
    for (const { call, reply } of units.flat()) {
      if (typeof reply === "string") continue;
      if (call.words.at(-1) !== "EXEC") this.#trackState(call.words, reply);
      else
        for (const [at, item] of itemsOf(reply).entries())
          this.#trackState(call.inner![at]?.words ?? [], item);
    }
  }

  #trackState(words: Words, reply: ReplyValue): void {
    const [name = "", subcommand] = words;
    if (reply.kind === "error" || (reply.kind === "simple" && reply.text === "QUEUED")) return;
    if (name === "RESET") this.#state.clear();
    const isState = ["SELECT", "HELLO", "KV.CONSISTENCY"].includes(name);
    if (isState || (name === "CLIENT" && subcommand === "ATOMIC")) this.#state.set(name, words);
  }

  /**
   * Handles the units from the first one with an unknown outcome on. The session can continue if
   * they only read, or if the only write is the last unit and has a token.
   */
  async #resolve(units: readonly Unit[]): Promise<void> {
    this.#client.disconnect();
    const [first, ...later] = units;
    if (!units.flat().some(({ isWrite }) => isWrite)) return;
    if (later.length === 0 && hasToken(first!)) {
      for (let retry = 0; retry < RETRIES_MAX && this.isValid; retry++) {
        const result = await this.#retry(first!);
        if (result !== null) return this.#compare([result]);
      }
    }
    // The lost write may still arrive, so these keys cannot be used again.
    this.isValid = false;
  }

  /** Sends a unit with a token again. An error of this attempt says nothing about earlier ones. */
  async #retry(unit: Unit): Promise<Exchange[] | null> {
    if (!(await this.#connect())) return null;
    const result = (await this.#send([unit])).flat();
    this.#remember(result);
    if (!result.some((exchange) => isUnknown(exchange) || isRejection(exchange.reply)))
      return result;
    this.#client.disconnect();
    await this.#client.sleep(this.#client.random.between(1, RETRY_MS_MAX));
    return null;
  }

  /** Repeats a write that has run. It must get the same reply, and have no effect. */
  async #repeat(first: readonly Exchange[]): Promise<void> {
    if (!this.isValid || first.some(({ reply }) => isRejection(reply))) return;
    if (this.draw.random.chance(0.5)) this.#client.disconnect();
    const again = (await this.#retry(first.map(({ call }) => call)))?.at(-1);
    if (again === undefined) return;
    const textOfReply = ({ call, reply }: Exchange): string =>
      typeof reply === "string" ? reply : comparable(call, reply, "kvorum");
    if (textOfReply(again) !== textOfReply(first.at(-1)!))
      this.#report("one token has two replies", describeExchange(again));
  }

  #remember(exchanges: readonly Exchange[]): void {
    this.#history.splice(0, this.#history.length - HISTORY_MAX);
    this.#history.push(...exchanges);
  }

  #report(rule: string, text: string): void {
    if (!this.isValid) return;
    this.isValid = false;
    const history = this.#history.map((exchange) => `    ${describeExchange(exchange)}`).join("\n");
    const when = new Date(this.#client.nowMs()).toISOString();
    this.#host.onFinding({
      rule,
      text: `${text}\n  at ${when}, after these commands:\n${history}`,
    });
  }
}

/** Even a read-only script can publish a message, so its outcome can be unknown. */
function mayHaveEffect({ words, isWrite, inner = [] }: Call): boolean {
  return isWrite || /^(EVAL|FCALL)/.test(words[0]!) || inner.some(mayHaveEffect);
}

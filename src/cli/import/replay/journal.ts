// How far Kvorum is in a source's stream. That stands in Kvorum itself, in a key for each lane, and
// is written by the transaction that applies commands: wherever the import is killed, and whatever
// answer gets lost, none runs twice.
import { DbError } from "../../../base/errors.ts";
import { textOf } from "../../../client/resp-client.ts";
import type { ReplyValue } from "../../../resp/reply-reader.ts";
import { itemsOf } from "../../replies.ts";
import { CommandBuffer } from "../command-buffer.ts";
import { type Patience, patiently, type TargetPlan } from "../context.ts";
import { Link, Refusal } from "../link.ts";
import type { Point } from "./batch.ts";
import { Lanes, POSITION_KEY } from "./lanes.ts";
import type { ExpiryFacts } from "./rewrites.ts";

/** What holds for all lanes. */
export interface Course extends ExpiryFacts {
  /** The source's id of its stream; empty for a file. */
  stream: string;
  /** `broken`: a command has failed. `ending`: expiries are being released. */
  stage: "loading" | "following" | "broken" | "ending";
}

/** What the key of a lane holds, as JSON. */
interface Position extends Course {
  readonly format: typeof FORMAT;
  /** All lanes have all commands before this point. */
  readonly point: Point;
  /** This one has its own up to here. */
  readonly laneOffset: number;
  /** In that of the first lane: see `Lanes`. */
  readonly slots?: readonly string[];
}

/** Values of keys; null: there is none. */
type Texts = ReadonlyMap<string, string | null>;

const FORMAT = 1;
const START: Point = { offset: 0, database: 0 };

/** All calls wait for a Kvorum that is away. */
export class Journal {
  /** Is stored with the next transaction. */
  course: Course = { stream: "", stage: "loading", hasTimedFields: false, hasLateExpiries: false };
  /** All commands before it are applied. */
  point: Point = START;
  lanes: Lanes = new Lanes([]);
  /** The database of its keys. */
  readonly home: number;
  readonly #plan: TargetPlan;
  readonly #patience: Patience;
  readonly #links: Link[] = [];
  /** What its keys hold. */
  readonly #texts = new Map<string, string | null>();
  #laneOffsets: number[] = [0];

  constructor(plan: TargetPlan, patience: Patience) {
    this.#plan = plan;
    this.#patience = patience;
    this.home = plan.database ?? 0;
  }

  /** Whether some lanes have commands behind {@link point}, as after a kill. */
  get isUneven(): boolean {
    return this.#laneOffsets.some((offset) => offset > this.point.offset);
  }

  /** Up to where a lane has its commands. */
  offsetOf(lane: number): number {
    return this.#laneOffsets[lane]!;
  }

  link(lane: number): Link {
    return (this.#links[lane] ??= new Link("Kvorum", this.#plan.target, this.home));
  }

  /** Whether an import has left a position. */
  async isThere(): Promise<boolean> {
    return (await this.#read([POSITION_KEY]))[0] !== null;
  }

  /**
   * Takes the position that is there. Whoever has written it can write no more, nor can what he has
   * sent before he was killed.
   *
   * @returns False: there is none, or only a part of one.
   */
  async takeOver(): Promise<boolean> {
    const first = await this.#seize(POSITION_KEY);
    if (first === null) return false;
    const lanes = new Lanes(first.slots ?? []);
    const positions = [first];
    for (const lane of lanes.all.slice(1)) {
      const position = await this.#seize(lanes.keyOf(lane));
      if (position === null) return false;
      positions.push(position);
    }
    const { stream, point } = positions.reduce((a, b) => (b.point.offset > a.point.offset ? b : a));
    this.course = {
      stream,
      stage: first.stage,
      hasTimedFields: positions.some((each) => each.hasTimedFields),
      hasLateExpiries: positions.some((each) => each.hasLateExpiries),
    };
    this.point = point;
    this.lanes = lanes;
    this.#laneOffsets = positions.map((each) => each.laneOffset);
    return true;
  }

  /** Deletes all keys of the databases that are wanted, and with them its own. */
  async wipe(): Promise<void> {
    const command = this.#plan.database === null ? "FLUSHALL" : "FLUSHDB";
    await patiently(this.#patience, () => this.link(0).ask(command));
    this.#texts.clear();
  }

  /** Stores a point for all lanes, which are laid out as the shards are now. */
  async restart(point: Point): Promise<void> {
    const lanes = await patiently(this.#patience, () => Lanes.read(this.link(0)));
    const keys = lanes.all.map((lane) => lanes.keyOf(lane));
    const next = new Map<string, string | null>([...this.#texts.keys()].map((key) => [key, null]));
    for (const [lane, key] of keys.entries()) {
      next.set(key, this.#textOf(point, point.offset, lane === 0 ? lanes : null));
    }
    await this.#swap(0, new CommandBuffer().add("MULTI"), next);
    this.point = point;
    this.lanes = lanes;
    this.#laneOffsets = keys.map(() => point.offset);
  }

  /** Follows the shards where they have changed. @returns Whether they have. */
  async renewLanes(): Promise<boolean> {
    if (this.isUneven) return false;
    const { slots } = await patiently(this.#patience, () => Lanes.read(this.link(0)));
    if (String(slots) === String(this.lanes.slots)) return false;
    await this.restart(this.point);
    return true;
  }

  /**
   * Runs a transaction once.
   *
   * @param commands MULTI first, and the database of the journal selected at the end.
   * @param point All lanes have all before it, when this has run.
   * @param offset Up to where these lanes have theirs then.
   * @returns Their replies; none where the answer got lost.
   * @throws Refusal when it has not run.
   */
  async commit(
    lanes: readonly number[],
    commands: CommandBuffer,
    point: Point,
    offset: number,
  ): Promise<readonly ReplyValue[]> {
    const offsets = lanes.map((lane) => Math.max(offset, this.offsetOf(lane)));
    const next = new Map<string, string>();
    for (const [at, lane] of lanes.entries()) {
      next.set(
        this.lanes.keyOf(lane),
        this.#textOf(point, offsets[at]!, lane === 0 ? this.lanes : null),
      );
    }
    const replies = await this.#swap(lanes[0]!, commands, next);
    for (const [at, lane] of lanes.entries()) this.#laneOffsets[lane] = offsets[at]!;
    return replies;
  }

  /** Stores a point, and the course, without a command. */
  async store(point: Point = this.point): Promise<void> {
    await this.commit([0], new CommandBuffer().add("MULTI"), point, point.offset);
    this.point = point;
  }

  /** Deletes its keys. */
  async remove(): Promise<void> {
    const next = new Map([...this.#texts.keys()].map((key) => [key, null]));
    await this.#swap(0, new CommandBuffer().add("MULTI"), next);
  }

  close(): void {
    for (const link of Object.values(this.#links)) link.close();
  }

  #textOf(point: Point, laneOffset: number, lanes: Lanes | null): string {
    const position: Position = { format: FORMAT, ...this.course, point, laneOffset };
    return JSON.stringify(lanes === null ? position : { ...position, slots: lanes.slots });
  }

  async #read(keys: readonly string[]): Promise<(string | null)[]> {
    return textsOf(await patiently(this.#patience, () => this.link(0).ask("MGET", ...keys)));
  }

  /** Changes a key without changing what it says, and reads it. */
  async #seize(key: string): Promise<Position | null> {
    if ((await this.#read([key]))[0] === null) return null;
    // No condition: that could fail for ever beside an import that is busy.
    await patiently(this.#patience, () => this.link(0).ask("APPEND", key, " "));
    const [text = null] = await this.#read([key]);
    this.#texts.set(key, text);
    return text?.startsWith(`{"format":${FORMAT},`) === true
      ? (JSON.parse(text) as Position)
      : null;
  }

  /** Ends a transaction with new values of keys, and has it run where they have the old ones. */
  async #swap(lane: number, commands: CommandBuffer, next: Texts): Promise<readonly ReplyValue[]> {
    const keys = [...next.keys()];
    const count = commands.count - 1;
    for (const [key, text] of next)
      commands.addWords(text === null ? ["DEL", key] : ["SET", key, text]);
    commands.add("EXEC");
    const look = new CommandBuffer()
      .add("UNWATCH")
      .add("WATCH", ...keys)
      .add("MGET", ...keys);
    const are = (found: readonly (string | null)[], texts: Texts): boolean =>
      keys.every((key, at) => found[at] === (texts.get(key) ?? null));
    const link = this.link(lane);
    let isSent = false;
    const replies = await patiently(this.#patience, async () => {
      const send = await link.pipeline();
      for (;;) {
        const found = textsOf(lastOf(link, await send(look)));
        if (isSent && are(found, next)) return [];
        if (!are(found, this.#texts)) throw takenOver();
        isSent = true;
        const reply = lastOf(link, await send(commands));
        if (reply.kind !== "nil") return itemsOf(reply).slice(0, count);
      }
    });
    for (const [key, text] of next) {
      if (text === null) this.#texts.delete(key);
      else this.#texts.set(key, text);
    }
    return replies;
  }
}

function textsOf(reply: ReplyValue): (string | null)[] {
  return itemsOf(reply).map((item) => (item.kind === "nil" ? null : textOf(item)));
}

/** @throws Refusal for the first error: the others follow from it. */
function lastOf(link: Link, replies: readonly ReplyValue[]): ReplyValue {
  for (const reply of replies) if (reply.kind === "error") throw new Refusal(link.name, reply.text);
  return replies.at(-1)!;
}

function takenOver(): DbError {
  const text = `another import has taken over, or somebody has changed the key ${POSITION_KEY}`;
  return new DbError("TAKEN_OVER", text);
}

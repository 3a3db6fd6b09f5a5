// The equivalence workload for search: the same data gives the same reply, whatever the engine, the
// number of shards and the node. Each client has an index with a random schema, on private keys.
import { CORRUPT_VALUE_TEXT } from "../../src/base/errors.ts";
import { type ReplyValue, textOf } from "../../src/resp/reply-reader.ts";
import type { CheckResult, Finding } from "../checkers/history.ts";
import type { Fleet } from "../cluster/fleet.ts";
import type { InvariantName } from "../invariants/names.ts";
import { allSucceeded, type WorkloadClient } from "../workloads/client.ts";
import { propertiesOf } from "../workloads/search-documents.ts";
import type { Workload } from "../workloads/workload.ts";
import { describeDifference, isRejection, isUnknown } from "./comparison.ts";
import type { Words } from "./draw.ts";
import { show } from "./normalize.ts";
import { control } from "./pipelines.ts";
import { SearchDraw } from "./search-draw.ts";
import { SimulatedReference } from "./simulated-reference.ts";
import { REPLY_TIMEOUT_MS } from "./workload.ts";

/** An abandoned index stays, so their number is bounded. */
const INDEXES_MAX = 16;
/** The other properties of `FT.INFO` describe one replica's memory. */
const COMPARED_PROPERTIES = ["num_docs", "hash_indexing_failures"];
const COMMANDS_PER_STEP = 4;
const RETRY_MS = 100;

interface Session {
  readonly draw: SearchDraw;
  readonly client: WorkloadClient;
  readonly protocol: string;
  hasIndex: boolean;
  /** False once the keys or the index may differ from those of the reference. */
  isValid: boolean;
}

export class SearchEquivalenceWorkload implements Workload {
  readonly name: string = "search equivalence";
  readonly rule: InvariantName = "replies match a single node";
  /** Any error may occur, because it is checked against the reference. */
  readonly expectedErrors: readonly RegExp[] = [/^/];
  readonly #reference: SimulatedReference;
  readonly #sessions = new Map<WorkloadClient, Session>();
  readonly #findings: Finding[] = [];
  #sessionCount = 0;
  #comparedCount = 0;

  constructor(fleet: Fleet) {
    this.#reference = new SimulatedReference(fleet.world, fleet, "search-reference");
  }

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    const session = this.#sessions.get(client);
    if (session?.isValid !== true) {
      if (this.#sessionCount < INDEXES_MAX) await this.#startSession(client);
      return COMMANDS_PER_STEP;
    }
    const { draw } = session;
    if (!session.hasIndex) await this.#run(session, [draw.definition]);
    if (!session.hasIndex) return COMMANDS_PER_STEP;
    // A query also sees the earlier writes of its pipeline, and none of the later ones.
    const commands = Array.from({ length: random.between(1, 8) }, () =>
      random.chance(0.4) ? draw.write() : draw.query(),
    );
    await this.#run(session, commands);
    if (random.chance(0.2)) session.client.disconnect();
    return COMMANDS_PER_STEP;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    for (const session of this.#sessions.values()) {
      const all = ["FT.SEARCH", session.draw.name, "*", "LIMIT", "0", "100"];
      while (session.isValid && session.hasIndex && !(await this.#run(session, [all])))
        await client.sleep(RETRY_MS);
      session.client.disconnect();
    }
    this.#reference.close();
  }

  check(): CheckResult[] {
    return [{ checkedCount: this.#comparedCount, findings: this.#findings, undecided: [] }];
  }

  async #startSession(client: WorkloadClient): Promise<void> {
    const { random } = client;
    const session = {
      draw: new SearchDraw(random, `found${++this.#sessionCount}:`),
      client: client.createSubscriber(() => {}, REPLY_TIMEOUT_MS),
      protocol: random.pick(["2", "3"]),
      hasIndex: false,
      isValid: true,
    };
    this.#sessions.get(client)?.client.disconnect();
    this.#sessions.set(client, session);
    if (random.chance(0.5)) await this.#run(session, [session.draw.definition]);
    await this.#run(session, session.draw.fill());
  }

  /** Runs a pipeline on both servers. Returns whether every reply was compared. */
  async #run(session: Session, commands: readonly Words[]): Promise<boolean> {
    const hello = ["HELLO", session.protocol];
    const replies = await send(session.client, hello, commands);
    if (replies === null) return false;
    const applied: [Words, ReplyValue][] = [];
    for (const [at, words] of commands.entries()) {
      const reply = replies[at] ?? "lost";
      if (reply === "lost" || isUnknown({ call: control(), reply }))
        session.isValid &&= isQuery(words);
      else if (session.isValid && !isRejection(reply) && !show(reply).includes(CORRUPT_VALUE_TEXT))
        applied.push([words, reply]);
    }
    const reference = await this.#reference.connect();
    const expected = await reference.send([hello, ...applied.map(([words]) => words)]);
    reference.close();
    for (const [at, [words, reply]] of applied.entries()) {
      session.hasIndex ||= words[0] === "FT.CREATE";
      if (this.#compare(session.draw, words, reply, expected[at + 1]!)) continue;
      session.isValid = false;
      return false;
    }
    return applied.length === commands.length;
  }

  #compare(draw: SearchDraw, words: Words, reply: ReplyValue, expected: ReplyValue): boolean {
    this.#comparedCount++;
    const report = (rule: string, text: string): false => {
      const index = draw.definition.join(" ");
      this.#findings.push({ rule, text: `${JSON.stringify(words)}\n  on ${index}\n${text}` });
      return false;
    };
    // Equal errors would prove nothing, and all generated definitions and queries are valid.
    if ((isQuery(words) || words[0] === "FT.CREATE") && expected.kind === "error")
      return report("the reference rejects a valid command", textOf(expected));
    const [received, wanted] = [comparable(words, reply), comparable(words, expected)];
    if (received === wanted) return true;
    return report("a reply differs from the reference", describeDifference(received, wanted));
  }
}

/** Returns the replies that have arrived, or null if the commands were not sent. */
async function send(
  client: WorkloadClient,
  hello: Words,
  commands: readonly Words[],
): Promise<ReplyValue[] | null> {
  if (client.connection?.open !== true) {
    if (!(await client.ensureConnected())) return null;
    if (!allSucceeded(await client.send(hello))) {
      client.disconnect();
      return null;
    }
  }
  const replies: ReplyValue[] = [];
  await client.sendWithCallback((reply) => replies.push(reply), ...commands);
  if (replies.length < commands.length) client.disconnect();
  return replies;
}

function isQuery([name]: Words): boolean {
  return name === "KV.FACETS" || (name!.startsWith("FT.") && name !== "FT.CREATE");
}

function comparable([name]: Words, reply: ReplyValue): string {
  if (name !== "FT.INFO" || reply.kind === "error") return show(reply);
  const properties = propertiesOf(reply);
  return COMPARED_PROPERTIES.map((each) => `${each} ${properties[each]}`).join(", ");
}

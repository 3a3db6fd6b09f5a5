// Subscribes to the keyspace notifications of a few new keys on one node, and writes the keys
// through another. Each key gets each kind of event at most once, which identifies the events.
import { limitDefinitions, limits } from "../../src/base/limits/limits.ts";
import { itemsOf, textOf } from "../../src/resp/reply-reader.ts";
import type { CheckResult, Finding, Outcome } from "../checkers/history.ts";
import type { InvariantName } from "../invariants/names.ts";
import { allSucceeded, outcomeOf, type WorkloadClient } from "./client.ts";
import type { Workload } from "./workload.ts";

type Command = readonly string[];

const CHANNEL_PREFIX = "__keyspace@0__:";
/** The writes of a key in order, by their event. Each has it whatever happened to the others. */
const WRITES: readonly (readonly [event: string, command: string, ...args: string[]])[] = [
  ["set", "SET", "1"],
  ["incrby", "INCRBY", "1"],
  ["append", "APPEND", "1"],
  ["incrbyfloat", "INCRBYFLOAT", "1"],
  ["setrange", "SETRANGE", "0", "1"],
];
const KEYS_MAX = 3;
/** The time within which all events must arrive if there is no fault. */
const DELIVERY_MS = 3_000;
/** The time for which a subscriber listens after a fault, or for duplicates. */
const LINGER_MS = 100;
const POLL_MS = 20;

/** The outcomes of the writes of one key, and the events that a subscriber received for it. */
interface KeyHistory {
  readonly key: string;
  readonly outcomes: Outcome[];
  readonly received: string[];
}

export class NotificationWorkload implements Workload {
  readonly name = "notifications";
  readonly rule: InvariantName = "keyspace notifications match the writes";
  readonly #findings: Finding[] = [];
  #checked = 0;
  #rounds = 0;

  async prepare(client: WorkloadClient): Promise<void> {
    await client.awaitAllServers();
    await client.sendUntilOk(["CONFIG", "SET", "notify-keyspace-events", "K$"]);
    // Settings reach the other nodes asynchronously.
    for (const each of await client.connectToAll()) {
      const get = ["CONFIG", "GET", "notify-keyspace-events"];
      while (textOf(itemsOf((await each.sendUntilOk(get)).replies![0])[1]) === "")
        await each.sleep(POLL_MS);
      each.disconnect();
    }
  }

  async step(client: WorkloadClient): Promise<number> {
    const isOneSlot = client.random.chance(0.5);
    const round = ++this.#rounds;
    const prefix = isOneSlot ? `notified:{${round}}:` : `notified:${round}:`;
    const moves = client.countOf("slots.locked");
    const keys = Array.from(
      { length: client.random.between(1, KEYS_MAX) },
      (_, at): KeyHistory => ({ key: `${prefix}${at}`, outcomes: [], received: [] }),
    );
    const heard: string[] = [];
    const heardMs = new Map<string, number>();
    const subscriber = client.createSubscriber((push) => {
      const [, , channel, event] = itemsOf(push).map(textOf);
      const history = keys.find(({ key }) => CHANNEL_PREFIX + key === channel);
      if (history === undefined) this.#report("invented event", `${channel} ${event}`);
      else history.received.push(event!);
      heard.push(`<${history?.key} ${event}>`);
      heardMs.set(heard.at(-1)!, client.nowMs());
    });
    if (!(await subscriber.ensureConnected())) return 0;
    const [startMs, snapshots] = [client.nowMs(), client.countOf("install.stateSwapped")];
    const faultFreeId = client.faultFreeId();
    // A node that catches up from a snapshot skips the events that the snapshot covers.
    const isGuaranteed = (): boolean =>
      faultFreeId !== null &&
      faultFreeId === client.faultFreeId() &&
      !client.hadFaultWithin(client.nowMs() - startMs) &&
      snapshots === client.countOf("install.stateSwapped");
    const subscribe = ["PSUBSCRIBE", `${CHANNEL_PREFIX}${prefix}*`];
    if (allSucceeded(await subscriber.send(["HELLO", "3"], subscribe))) {
      // No node stops waiting for the parts of a transaction before this time.
      const waitedMs = client.nowMs() + limits.txnEventsWaitMsMax;
      const transactions = await this.#write(client, keys);
      const writtenMs = client.nowMs();
      const isLate = (): boolean => client.unexplainedSince(writtenMs) >= DELIVERY_MS;
      while (isGuaranteed() && !isLate() && keys.some(isMissingEvents)) await client.sleep(POLL_MS);
      await client.sleep(LINGER_MS);
      const isComplete = allSucceeded(await subscriber.send(["PING"])) && isGuaranteed();
      // A node that lags can reorder the events of a key whose slot migrates (see consistency.md).
      const isOrdered = isGuaranteed() || moves === client.countOf("slots.locked");
      for (const key of keys) this.#checkKey(key, isComplete, isOrdered, subscriber.server!.host);
      const all = heard.join("");
      // A lowered limit holds only a few events, and the node sends further ones without waiting.
      const canHold = limits.txnEventsBytesMax === limitDefinitions.txnEventsBytesMax.value;
      const isRanked = keys.length <= limits.txnEventRanksMax;
      for (const event of isComplete && canHold && isRanked ? transactions : []) {
        const expected = keys.map(({ key }) => `<${key} ${event}>`);
        // An event that is missing gives NaN, and is reported as lost.
        const timesMs = expected.map((each) => heardMs.get(each) ?? NaN);
        if (Math.min(...timesMs) < waitedMs && !all.includes(expected.join("")))
          this.#report("events of a transaction out of order", all);
      }
    }
    subscriber.disconnect();
    return 4 + keys.length * WRITES.length;
  }

  /** Notifications are not stored, so this checks that the healed cluster sends them again. */
  async readAll(client: WorkloadClient): Promise<void> {
    await this.step(client);
  }

  check(): CheckResult[] {
    return [{ checkedCount: this.#checked, findings: this.#findings, undecided: [] }];
  }

  /** Sends each kind of write for all keys. Returns the events of those sent in a transaction. */
  async #write(client: WorkloadClient, keys: readonly KeyHistory[]): Promise<string[]> {
    const transactions: string[] = [];
    const commands: Command[] = [];
    const replyIndexes = WRITES.map(([event, name, ...args]) => {
      const writes = keys.map(({ key }) => [name, key, ...args]);
      if (client.random.chance(0.7)) return writes.map((write) => commands.push(write) - 1);
      transactions.push(event);
      const exec = commands.push(["MULTI"], ...writes, ["EXEC"]) - 1;
      return keys.map(() => exec);
    });
    const { replies } = await client.send(...commands);
    for (const [at, { outcomes }] of keys.entries())
      outcomes.push(...replyIndexes.map((indexes) => outcomeOf(replies?.[indexes[at]!])));
    return transactions;
  }

  #checkKey(history: KeyHistory, isComplete: boolean, isOrdered: boolean, host: string): void {
    const { key, outcomes, received } = history;
    const text = `${key} on ${host}: ${received.join(" ")}, after ${outcomes.join(" ")}`;
    const places = received.map((event) => WRITES.findIndex(([name]) => name === event));
    this.#checked += outcomes.length;
    if (places.some((at) => at < 0 || outcomes[at] === "failed"))
      this.#report("invented event", text);
    else if (new Set(places).size < places.length) this.#report("duplicate event", text);
    else if (isOrdered && places.some((place, at) => at > 0 && place < places[at - 1]!))
      this.#report("events out of order", text);
    else if (isComplete && isMissingEvents(history)) this.#report("lost event", text);
  }

  #report(rule: string, text: string): void {
    this.#findings.push({ rule, text });
  }
}

function isMissingEvents({ outcomes, received }: KeyHistory): boolean {
  return WRITES.some(([event], at) => outcomes[at] === "ok" && !received.includes(event));
}

// The Pub/Sub workload, with publishers and subscribers on any nodes. A publisher often writes
// before it publishes, and subscribers check that this write is visible.
import type { ReplyValue } from "../../src/resp/reply-reader.ts";
import type { InvariantName } from "../invariants/names.ts";
import {
  type ReceivedMessage,
  checkPubSub,
  type SubscriberHistory,
  type Publication,
} from "../checkers/pubsub.ts";
import type { CheckResult } from "../checkers/history.ts";
import { allSucceeded, type WorkloadClient, outcomeOf, plainReply } from "./client.ts";
import type { Workload } from "./workload.ts";

const CHANNELS = ["channel:a", "channel:b"] as const;
const PATTERN = "channel:*";
/**
 * A counter that only increases. After receiving a message, a subscriber must read at least the
 * value to which the publisher had incremented it.
 */
const COUNTER = "published";
const MESSAGES_MAX = 4;
/** The maximum duration of a subscription. It then waits `LATE_MS` for messages in flight. */
const SUBSCRIBE_MS_MAX = 800;
const LATE_MS = 500;
/** The number of subscriptions before the faults start, and again after they end. */
const FAULT_FREE_ROUNDS = 2;

type Writable<T> = { -readonly [Key in keyof T]: T[Key] };

export class PubSubWorkload implements Workload {
  readonly name = "pubsub";
  readonly rule: InvariantName = "messages reach their subscribers";
  readonly #publications: Writable<Publication>[] = [];
  readonly #subscribers: SubscriberHistory[] = [];

  /** Subscribes while there are no faults, when every message must arrive. */
  async prepare(client: WorkloadClient): Promise<void> {
    for (let round = 0; round < FAULT_FREE_ROUNDS; round++) {
      client.disconnect();
      if (await client.ensureConnected()) await this.#subscribe(client);
    }
  }

  step(client: WorkloadClient): Promise<number> {
    return client.random.chance(0.4) ? this.#subscribe(client) : this.#publish(client);
  }

  /**
   * Pub/Sub stores nothing to read, so this checks that the healed cluster delivers messages again.
   */
  readAll(client: WorkloadClient): Promise<void> {
    return this.prepare(client);
  }

  check(): CheckResult[] {
    return [checkPubSub(this.#publications, this.#subscribers)];
  }

  /** Publishes a few messages in one pipeline, often after a write. */
  async #publish(client: WorkloadClient): Promise<number> {
    const { random, number: publisher } = client;
    const sent = Array.from({ length: random.between(1, MESSAGES_MAX) }, () => {
      const publication: Writable<Publication> = {
        publisher,
        count: this.#publications.length + 1,
        channel: CHANNELS[random.between(0, CHANNELS.length - 1)]!,
        sentAt: client.nowMs(),
        returnedAt: Infinity,
        outcome: "unknown",
        written: null,
      };
      this.#publications.push(publication);
      return publication;
    });
    const writes = random.chance(0.5) ? [["INCR", COUNTER]] : [];
    const messages = sent.map(({ channel, count }) => [
      "PUBLISH",
      channel,
      `${publisher}:${count}`,
    ]);
    const { replies, returnedAt } = await client.send(...writes, ...messages);
    const write = writes.length === 0 ? undefined : replies?.[0];
    const written = outcomeOf(write) === "ok" ? Number(plainReply(write!)) : null;
    for (const [at, publication] of sent.entries()) {
      const outcome = outcomeOf(replies?.[writes.length + at]);
      Object.assign(publication, { outcome, returnedAt, written });
    }
    return writes.length + messages.length;
  }

  /**
   * Subscribes for a while on a separate connection, and publishes once the subscription is
   * confirmed.
   */
  async #subscribe(client: WorkloadClient): Promise<number> {
    const { random } = client;
    const channel = random.chance(0.3) ? null : CHANNELS[random.between(0, CHANNELS.length - 1)]!;
    const received: Writable<ReceivedMessage>[] = [];
    const subscriber = client.createSubscriber((push) => {
      const message = { ...messageOf(push), heardAt: client.nowMs(), seen: null };
      received.push(message);
      void readCounter(message, subscriber);
    });
    const faultFreeId = client.faultFreeId();
    if (!(await subscriber.ensureConnected())) return 0;
    const command = channel === null ? ["PSUBSCRIBE", PATTERN] : ["SUBSCRIBE", channel];
    const result = await subscriber.send(["HELLO", "3"], command);
    let sent = 2;
    if (allSucceeded(result)) {
      const fromMs = client.nowMs();
      sent += await this.#publish(client);
      await client.sleep(random.between(0, SUBSCRIBE_MS_MAX));
      const toMs = client.nowMs();
      await client.sleep(LATE_MS);
      // A reply shows that the connection stayed open for the whole subscription.
      const stayedConnected = allSucceeded(await subscriber.send(["PING"]));
      const isGuaranteed =
        stayedConnected && faultFreeId !== null && faultFreeId === client.faultFreeId();
      this.#subscribers.push({
        channel,
        received,
        faultFreePeriod: isGuaranteed ? { fromMs, toMs } : null,
      });
    }
    subscriber.disconnect();
    return sent;
  }
}

/** Reads the counter that the publisher may have incremented before it sent the message. */
async function readCounter(
  message: Writable<ReceivedMessage>,
  client: WorkloadClient,
): Promise<void> {
  const { replies } = await client.send(["GET", COUNTER]);
  const value = replies?.[0];
  if (outcomeOf(value) === "ok") message.seen = Number(plainReply(value!));
}

/** Parses `message CHANNEL DATA` and `pmessage PATTERN CHANNEL DATA`. */
function messageOf(push: ReplyValue): { channel: string; publisher: number; count: number } {
  const words = "items" in push ? push.items.map((item) => String(plainReply(item))) : [];
  const [publisher, count] = (words.at(-1) ?? "").split(":").map(Number);
  return { channel: words.at(-2) ?? "", publisher: publisher ?? 0, count: count ?? 0 };
}

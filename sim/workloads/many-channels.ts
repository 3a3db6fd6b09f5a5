// Subscribes to many channels with long names while nodes fail and recover. After the faults end,
// messages from any node must reach the subscribers.
import type { InvariantName } from "../invariants/names.ts";
import type { Finding, CheckResult } from "../checkers/history.ts";
import { allSucceeded, type WorkloadClient, plainReply } from "./client.ts";
import type { Workload } from "./workload.ts";

const SUBSCRIBERS = 3;
const CHANNELS = 200;
const NAME_BYTES = 3_000;
/** How long the nodes may take to exchange all of their subscriptions. */
const PROPAGATION_MS = 15_000;
/** The reply timeout. On a slow link, the round trip of all names takes several hundred ms. */
const SUBSCRIBE_MS = 1_500;
const POLL_EVERY_MS = 250;

/** A subscribed connection, which reconnects and resubscribes if it is lost. */
class ManyChannelsSubscriber {
  readonly #client: WorkloadClient;
  readonly #names: readonly string[];
  readonly #received = new Set<string>();
  #number = 0;
  #isBusy = false;

  constructor(client: WorkloadClient, index: number) {
    this.#client = client.createSubscriber((push) => {
      if ("items" in push) this.#received.add(String(plainReply(push.items.at(-1)!)));
    }, SUBSCRIBE_MS);
    this.#names = Array.from({ length: CHANNELS }, (_, at) =>
      `many channels:${index}:${at}:`.padEnd(NAME_BYTES, "n"),
    );
  }

  get lastName(): string {
    return this.#names.at(-1)!;
  }

  hasReceived(message: string): boolean {
    return this.#received.has(message);
  }

  /**
   * Subscribes if necessary, and returns whether the connection is subscribed to all its channels.
   */
  async ensureSubscribed(): Promise<boolean> {
    if (this.#isBusy) return false;
    this.#isBusy = true;
    const client = this.#client;
    let isSubscribed = await client.ensureConnected();
    if (isSubscribed && client.number === this.#number)
      isSubscribed = allSucceeded(await client.send(["PING"]));
    else if (isSubscribed) {
      // Check with PING first. A starting node rejects SUBSCRIBE with a single reply, but the
      // client would wait for one reply per channel.
      isSubscribed = allSucceeded(await client.send(["HELLO", "3"], ["PING"]));
      isSubscribed &&= allSucceeded(await client.send(["SUBSCRIBE", ...this.#names]));
      this.#number = isSubscribed ? client.number : 0;
    }
    if (!isSubscribed) client.disconnect();
    this.#isBusy = false;
    return isSubscribed;
  }
}

export class ManyChannelsWorkload implements Workload {
  readonly name = "many channels";
  readonly rule: InvariantName = "messages reach their subscribers";
  readonly #subscribers: ManyChannelsSubscriber[] = [];
  readonly #findings: Finding[] = [];
  #messages = 0;
  #received = 0;

  async step(client: WorkloadClient): Promise<number> {
    if (this.#subscribers.length < SUBSCRIBERS) {
      this.#subscribers.push(new ManyChannelsSubscriber(client, this.#subscribers.length));
    }
    const last = this.#subscribers.length - 1;
    await this.#subscribers[client.random.between(0, last)]!.ensureSubscribed();
    return 1;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    for (const subscriber of this.#subscribers) {
      const untilMs = client.nowMs() + PROPAGATION_MS;
      while (!(await this.#isReached(client, subscriber))) {
        if (client.nowMs() < untilMs) continue;
        const text = `not after ${PROPAGATION_MS} ms: ${subscriber.lastName.slice(0, 30)}`;
        this.#findings.push({ rule: "a subscriber receives nothing", text });
        return;
      }
      this.#received++;
    }
  }

  check(): CheckResult[] {
    return [{ checkedCount: this.#received, findings: this.#findings, undecided: [] }];
  }

  /** Publishes a message on a random node, and returns whether the subscriber receives it. */
  async #isReached(client: WorkloadClient, subscriber: ManyChannelsSubscriber): Promise<boolean> {
    const isReady = (await subscriber.ensureSubscribed()) && (await client.ensureConnected());
    const message = `message ${++this.#messages}`;
    if (isReady) await client.send(["PUBLISH", subscriber.lastName, message]);
    await client.sleep(POLL_EVERY_MS);
    client.disconnect();
    return subscriber.hasReceived(message);
  }
}

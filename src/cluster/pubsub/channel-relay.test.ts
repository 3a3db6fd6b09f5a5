// Tests how two nodes exchange their Pub/Sub subscriptions, over connections that the test
// controls.
import { afterEach, describe, expect, test } from "vitest";
import { changeLimits, limits } from "../../base/limits/limits.ts";
import type { MemberMessage } from "../../transport/peer-handler.ts";
import { BULK_BYTES_MIN } from "../../transport/limits.ts";
import { ChannelRelay, ChannelScope } from "./channel-relay.ts";

const HERE = 1;
const THERE = 2;

/** One of the two nodes. The messages that it sends are queued until the test delivers them. */
class Side {
  readonly sent: MemberMessage[] = [];
  readonly relay: ChannelRelay;
  readonly received: string[] = [];
  carriesMessages = true;
  /** The capacity of the send queue, in messages. */
  queueMax = Infinity;

  constructor(countsFrom: number) {
    const network = {
      send: (_to: number, message: MemberMessage) =>
        this.sent.length < this.queueMax && this.sent.push(message) > 0,
      isUp: () => true,
      carriesMessages: () => this.carriesMessages,
      soon: (run: () => void) => run(),
    };
    this.relay = new ChannelRelay(network, countsFrom);
    this.relay.onMessage = (_scope, channel) => this.received.push(textOf(channel));
  }

  publish(channel: string): number {
    const bytes = Buffer.from(channel);
    return this.relay.publish(ChannelScope.channel, channel, bytes, bytes);
  }

  /** Delivers all queued messages to the other node. */
  deliver(from: number, { relay }: Side): void {
    for (const message of this.sent.splice(0)) {
      if (message.kind === "channelInterest") relay.onInterest(from, message);
      if (message.kind === "channelInterestAck") relay.onInterestAck(from, message.version);
      if (message.kind === "channelMessage") relay.onChannelMessage(message);
    }
  }
}

/** Returns the names in a node's queued announcements. */
function namesIn({ sent }: Side): string[] {
  return sent.flatMap((message) =>
    message.kind === "channelInterest"
      ? message.subscriptions.map(({ name }) => textOf(name!))
      : [],
  );
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}

/** Delivers messages until none are in flight. Returns all names that `here` has announced. */
function exchange(here: Side, there: Side): string[] {
  const told: string[] = [];
  while (here.sent.length > 0 || there.sent.length > 0) {
    told.push(...namesIn(here));
    here.deliver(HERE, there);
    there.deliver(THERE, here);
  }
  return told;
}

afterEach(() => changeLimits({}));

describe("a subscription", () => {
  test("is confirmed when the other node has acknowledged it", () => {
    const [here, there] = [new Side(0), new Side(0)];
    here.relay.onPeerUp(THERE);
    here.relay.setSubscribers(ChannelScope.channel, "news", 1);
    expect(here.relay.isAcknowledged).toBe(false);
    here.deliver(HERE, there);
    expect(here.relay.isAcknowledged).toBe(false);
    there.deliver(THERE, here);
    expect(here.relay.isAcknowledged).toBe(true);
  });

  test("is not acknowledged until the other node can forward messages", () => {
    const [here, there] = [new Side(0), new Side(0)];
    here.relay.onPeerUp(THERE);
    there.carriesMessages = false;
    here.relay.setSubscribers(ChannelScope.channel, "news", 1);
    here.deliver(HERE, there);
    there.relay.tick();
    there.deliver(THERE, here);
    expect(here.relay.isAcknowledged).toBe(false);
    there.carriesMessages = true;
    there.relay.tick();
    there.deliver(THERE, here);
    expect(here.relay.isAcknowledged).toBe(true);
  });

  test("is not confirmed by an acknowledgment from before a restart", () => {
    const [earlier, there] = [new Side(0), new Side(0)];
    earlier.relay.onPeerUp(THERE);
    for (let count = 1; count < 10; count++) {
      earlier.relay.setSubscribers(ChannelScope.channel, "news", count);
    }
    earlier.deliver(HERE, there);
    there.sent.length = 0;

    const here = new Side(2 ** 20);
    here.relay.onPeerUp(THERE);
    there.relay.onPeerUp(HERE);
    there.deliver(THERE, here);
    here.relay.setSubscribers(ChannelScope.channel, "news", 1);
    expect(here.relay.isAcknowledged).toBe(false);
    here.deliver(HERE, there);
    there.deliver(THERE, here);
    expect(here.relay.isAcknowledged).toBe(true);
  });
});

describe("subscriptions that exceed the flow control window", () => {
  const names = Array.from({ length: 500 }, (_, number) => `user:${number}`);

  function listening(roomFor = Infinity): readonly [Side, Side] {
    changeLimits({ subscriptionWindowBytes: 1_000, subscriptionUpdateBytesMax: 200 });
    const [here, there] = [new Side(0), new Side(0)];
    here.queueMax = roomFor;
    for (const name of names) here.relay.setSubscribers(ChannelScope.channel, name, 1);
    here.relay.onPeerUp(THERE);
    there.relay.onPeerUp(HERE);
    return [here, there];
  }

  test("are announced once each, in parts", () => {
    const [here, there] = listening();
    const first = namesIn(here);
    expect(first.length).toBeGreaterThan(10);
    expect(first.length).toBeLessThan(50);
    expect(exchange(here, there)).toEqual(names);
    expect(there.relay.all(ChannelScope.channel).size).toBe(names.length);
    expect(here.relay.isAcknowledged).toBe(true);
  });

  test("are resumed after the send queue was full", () => {
    const [here, there] = listening(3);
    const told: string[] = [];
    for (let tick = 0; tick < 200 && !here.relay.isAcknowledged; tick++) {
      told.push(...exchange(here, there));
      here.relay.tick();
    }
    expect(told.toSorted()).toEqual(names.toSorted());
    expect(there.relay.all(ChannelScope.channel).size).toBe(names.length);
  });

  test("do not delay a new subscription, and no message is lost in the meantime", () => {
    const [here, there] = listening();
    here.relay.setSubscribers(ChannelScope.channel, "late", 1);
    let isTold = false;
    here.relay.whenAcknowledged(() => (isTold = true));
    for (let round = 0; round < 2; round++) {
      here.deliver(HERE, there);
      there.deliver(THERE, here);
    }
    expect(isTold).toBe(true);
    const last = names.at(-1)!;
    expect(there.relay.countOf(ChannelScope.channel, last)).toBe(0);
    there.publish("late");
    there.publish(last);
    there.deliver(THERE, here);
    expect(here.received).toEqual(["late", last]);
    exchange(here, there);
    expect(there.publish("late")).toBe(1);
    there.publish("nobody");
    expect(there.sent).toHaveLength(1);
  });

  test("can change while they are being announced", () => {
    const [here, there] = listening();
    here.relay.setSubscribers(ChannelScope.channel, names[0]!, 0);
    here.relay.setSubscribers(ChannelScope.channel, names.at(-1)!, 0);
    here.relay.setSubscribers(ChannelScope.channel, names[1]!, 7);
    exchange(here, there);
    const all = there.relay.all(ChannelScope.channel);
    expect(all).toEqual(new Set(names.slice(1, -1)));
    expect(there.relay.countOf(ChannelScope.channel, names[1]!)).toBe(7);
  });
});

test("waiters are called in order, at the latest when they time out", () => {
  const [here, there] = [new Side(0), new Side(0)];
  here.relay.onPeerUp(THERE);
  exchange(here, there);
  const told: string[] = [];
  for (const name of ["a", "b"]) {
    here.relay.setSubscribers(ChannelScope.channel, name, 1);
    here.relay.whenAcknowledged(() => told.push(name));
  }
  for (let tick = 1; tick < limits.channelWaitTicksMax; tick++) here.relay.tick();
  expect(told).toEqual([]);
  here.relay.tick();
  expect(told).toEqual(["a", "b"]);
});

test("an announcement is small enough for the connection for short messages", () => {
  const { subscriptionUpdateBytesMax, channelNameBytesMax } = limits;
  expect(subscriptionUpdateBytesMax + channelNameBytesMax + 1024).toBeLessThan(BULK_BYTES_MIN);
});

test("a message that would close the connection is not sent", () => {
  changeLimits({ channelMessageBytesMax: 1_000, channelNameBytesMax: 100 });
  const side = new Side(0);
  side.relay.onPeerUp(THERE);
  const isSent = (bytes: number): boolean => {
    side.sent.length = 0;
    side.relay.publish(ChannelScope.channel, "a", Buffer.from("a"), Buffer.alloc(bytes));
    return side.sent.length > 0;
  };
  expect([isSent(1_000), isSent(1_100)]).toEqual([true, false]);
  changeLimits({});
});

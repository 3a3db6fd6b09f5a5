// Tests a node that restarts while another node has many subscriptions. It must forward every
// message while it is receiving the list, and must eventually have the whole list.
import { afterEach, expect, test } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { type ChannelRelay, ChannelScope } from "./channel-relay.ts";
import { SimCluster } from "../testing/sim-cluster.ts";

const NAMES = 2_000;

afterEach(() => changeLimits({}));

test.each([1, 2, 3])(
  "loses no message while a long subscription list is announced: seed %i",
  async (seed) => {
    changeLimits({ subscriptionWindowBytes: 2_000, subscriptionUpdateBytesMax: 500 });
    const cluster = new SimCluster(seed);
    await cluster.form(3, 3);
    const relayOf = (number: number): ChannelRelay =>
      cluster.machine(number).node!.node.peers.channels;
    const listening = relayOf(1);
    const heard = new Set<string>();
    listening.onMessage = (_scope, channel) => heard.add(Buffer.from(channel).toString());
    const names = Array.from({ length: NAMES }, (_, number) => `room:${number}`);
    for (const name of names) listening.setSubscribers(ChannelScope.channel, name, 1);

    cluster.kill(2);
    await cluster.world.advance(1_000);
    cluster.boot(2);
    await cluster.until("it is back", () => cluster.machine(2).node !== null);
    const starting = relayOf(2);
    const publish = (name: string): number => {
      const channel = Buffer.from(name);
      return starting.publish(ChannelScope.channel, name, channel, channel);
    };
    await cluster.until("it is told of some, and a message finds its way there", () => {
      const [first] = starting.all(ChannelScope.channel);
      return first !== undefined && publish(first) > 0;
    });
    const known = starting.all(ChannelScope.channel).size;
    expect(known).toBeLessThan(NAMES);
    for (const name of names) publish(name);
    listening.setSubscribers(ChannelScope.channel, "late", 1);
    let isTold = false;
    listening.whenAcknowledged(() => (isTold = true));
    await cluster.until("a new listener is known", () => isTold);
    expect(starting.all(ChannelScope.channel).size).toBeLessThan(NAMES);
    await cluster.until(
      "all names are known",
      () => listening.isAcknowledged && heard.size === NAMES,
    );
    await cluster.until("they are all there", () => {
      return starting.all(ChannelScope.channel).size === NAMES + 1;
    });
  },
);

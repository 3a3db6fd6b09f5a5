// Tests the Pub/Sub checker on handwritten histories.
import { expect, test } from "vitest";
import {
  type ReceivedMessage,
  checkPubSub,
  type SubscriberHistory,
  type Publication,
} from "./pubsub.ts";

/**
 * Connection 7 publishes messages 1 and 2, and connection 8 publishes messages 3 to 5. Message 4
 * fails, and message 5 is indeterminate.
 */
const SENT: readonly Publication[] = [
  { ...sent(7, 1, "a", 10), written: 5 },
  sent(7, 2, "b", 20),
  sent(8, 3, "a", 30),
  { ...sent(8, 4, "a", 40), outcome: "failed" },
  { ...sent(8, 5, "a", 50), outcome: "unknown", returnedAt: Infinity },
];

function sent(publisher: number, count: number, channel: string, sentAt: number): Publication {
  return {
    publisher,
    count,
    channel,
    sentAt,
    returnedAt: sentAt + 1,
    outcome: "ok",
    written: null,
  };
}

function heard(
  publisher: number,
  count: number,
  more: Partial<ReceivedMessage> = {},
): ReceivedMessage {
  const { channel } = SENT[count - 1] ?? { channel: "a" };
  return { publisher, count, channel, heardAt: 100, seen: 5, ...more };
}

const ALWAYS = { fromMs: 0, toMs: 100 };
const all: SubscriberHistory = { channel: null, faultFreePeriod: null, received: [] };

const CASES: { name: string; listener: SubscriberHistory; rules: readonly string[] }[] = [
  { name: "accepts no messages if delivery is not guaranteed", listener: all, rules: [] },
  {
    name: "accepts interleaved publishers and an indeterminate message",
    listener: {
      ...all,
      faultFreePeriod: ALWAYS,
      received: [heard(8, 3), heard(7, 1), heard(8, 5), heard(7, 2)],
    },
    rules: [],
  },
  {
    name: "accepts a subscription to a single channel",
    listener: { channel: "b", faultFreePeriod: ALWAYS, received: [heard(7, 2)] },
    rules: [],
  },
  {
    name: "accepts the loss of a message that is not within the fault-free period",
    listener: { ...all, faultFreePeriod: { fromMs: 11, toMs: 30 }, received: [heard(7, 2)] },
    rules: [],
  },
  {
    name: "reports a lost message",
    listener: { channel: "a", faultFreePeriod: ALWAYS, received: [heard(7, 1)] },
    rules: ["message lost"],
  },
  {
    name: "reports a duplicate message",
    listener: { ...all, received: [heard(7, 1), heard(8, 3), heard(7, 1)] },
    rules: ["duplicate message"],
  },
  {
    name: "reports reordered messages of one publisher",
    listener: { ...all, received: [heard(7, 2), heard(7, 1)] },
    rules: ["messages out of order"],
  },
  {
    name: "reports a message that is unsent, misattributed, rejected or received too early",
    listener: {
      ...all,
      received: [heard(7, 9), heard(7, 3), heard(8, 4), heard(7, 2, { heardAt: 19 })],
    },
    rules: Array.from({ length: 4 }, () => "message never published"),
  },
  {
    name: "reports a message on the wrong channel, or on one that is not subscribed",
    listener: {
      channel: "b",
      faultFreePeriod: null,
      received: [heard(7, 2, { channel: "a" }), heard(7, 1)],
    },
    rules: ["message never published", "message never published"],
  },
  {
    name: "reports a message that arrives before its publisher's earlier write is visible",
    listener: { ...all, received: [heard(7, 1, { seen: 4 }), heard(7, 2, { seen: 4 })] },
    rules: ["earlier write not seen"],
  },
  {
    name: "accepts a message after which the counter could not be read",
    listener: { ...all, received: [heard(7, 1, { seen: null })] },
    rules: [],
  },
];

test.each(CASES)("$name", ({ listener, rules }) => {
  const { findings, checkedCount } = checkPubSub(SENT, [listener]);
  expect(findings.map(({ rule }) => rule)).toEqual(rules);
  expect(checkedCount).toBe(SENT.length + listener.received.length);
});

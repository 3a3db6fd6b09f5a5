// Checks the Pub/Sub messages that subscribers received. No message is invented or duplicated, a
// publisher's messages arrive in order and after its earlier writes, and no message is lost during
// a fault-free period.
import type { Finding, CheckResult, Outcome } from "./history.ts";

/** Identifies a message by its publishing connection and its sequence number within the run. */
export interface MessageId {
  readonly publisher: number;
  readonly count: number;
}

/** A message that was published. Times are real time, in ms. */
export interface Publication extends MessageId {
  readonly channel: string;
  readonly sentAt: number;
  /** Infinity if the `PUBLISH` got no reply. */
  readonly returnedAt: number;
  readonly outcome: Outcome;
  /**
   * The value to which the publisher incremented a shared counter just before it published. Null if
   * there was no acknowledged increment.
   */
  readonly written: number | null;
}

/** A message that a subscriber received. */
export interface ReceivedMessage extends MessageId {
  readonly channel: string;
  readonly heardAt: number;
  /** The value of the shared counter, read after the message arrived. Null if the read failed. */
  readonly seen: number | null;
}

/** The history of one subscribed connection. */
export interface SubscriberHistory {
  /** Null for a pattern subscription that matches all channels. */
  readonly channel: string | null;
  readonly received: readonly ReceivedMessage[];
  /**
   * A fault-free period. Every message that was sent and acknowledged within it must arrive. Null
   * if there was a fault during the subscription, so that delivery is not guaranteed.
   */
  readonly faultFreePeriod: { readonly fromMs: number; readonly toMs: number } | null;
}

/** Checks the history of each subscriber separately. */
export function checkPubSub(
  publications: readonly Publication[],
  subscribers: readonly SubscriberHistory[],
): CheckResult {
  const byCount = new Map(publications.map((each) => [each.count, each]));
  const findings = subscribers.flatMap((subscriber) => [
    ...checkReceived(byCount, subscriber),
    ...checkMissing(publications, subscriber),
  ]);
  const receivedCount = subscribers.reduce((sum, { received }) => sum + received.length, 0);
  return { checkedCount: publications.length + receivedCount, findings, undecided: [] };
}

function checkReceived(
  sent: ReadonlyMap<number, Publication>,
  subscriber: SubscriberHistory,
): Finding[] {
  const last = new Map<number, number>();
  const known = new Set<number>();
  return subscriber.received.flatMap((message) => {
    const { publisher, count, seen } = message;
    const origin = sent.get(count);
    const newest = last.get(publisher) ?? 0;
    const isDuplicate = known.has(count);
    known.add(count);
    last.set(publisher, Math.max(newest, count));
    if (origin === undefined || !isPossible(origin, message, subscriber)) {
      return [finding("message never published", message)];
    }
    if (isDuplicate) return [finding("duplicate message", message)];
    if (count < newest) return [finding("messages out of order", message)];
    const { written } = origin;
    if (written === null || seen === null || seen >= written) return [];
    return [finding("earlier write not seen", message, `wrote ${written}, seen ${seen}`)];
  });
}

function isPossible(
  origin: Publication,
  message: ReceivedMessage,
  { channel }: SubscriberHistory,
): boolean {
  return (
    origin.publisher === message.publisher &&
    origin.outcome !== "failed" &&
    origin.channel === message.channel &&
    origin.sentAt <= message.heardAt &&
    (channel === null || channel === message.channel)
  );
}

function checkMissing(
  publications: readonly Publication[],
  { channel, received, faultFreePeriod }: SubscriberHistory,
): Finding[] {
  if (faultFreePeriod === null) return [];
  const known = new Set(received.map(({ count }) => count));
  const { fromMs, toMs } = faultFreePeriod;
  return publications
    .filter(
      (each) =>
        each.outcome === "ok" &&
        each.sentAt >= fromMs &&
        each.returnedAt <= toMs &&
        (channel === null || channel === each.channel) &&
        !known.has(each.count),
    )
    .map((each) => finding("message lost", each, `subscribed from ${fromMs} to ${toMs}`));
}

function finding(rule: string, message: Publication | ReceivedMessage, text = ""): Finding {
  return { rule, text: `${text} ${JSON.stringify(message)}`.trim() };
}

// Tests which entries count as durable, and which held messages a completed write releases.
import { describe, expect, test } from "vitest";
import { raftMessageOf } from "../transport/testing/harness.ts";
import { Durability } from "./durability.ts";
import { MessageType } from "./types.ts";
import type { MessageDraft } from "./types.ts";

function ack(index: number): MessageDraft {
  return raftMessageOf({ type: MessageType.appendResponse, from: 2, to: 1, index });
}

describe("Durability", () => {
  test("advances the persisted index as writes complete, and never lowers it", () => {
    const durable = new Durability(0, 0);
    durable.begin(3, 0);
    durable.begin(5, 2);
    durable.done(1, []);
    expect([durable.persistedIndex, durable.persistedCommit]).toEqual([3, 0]);
    durable.done(2, []);
    expect([durable.persistedIndex, durable.persistedCommit]).toEqual([5, 2]);
    durable.done(1, []);
    expect(durable.persistedIndex).toBe(5);
    expect(() => durable.done(3, [])).toThrow("were issued");
  });

  test("lowers what earlier writes cover on truncation, even if the entries return", () => {
    const durable = new Durability(0, 0);
    durable.begin(5, 0);
    durable.onTruncate(4);
    durable.begin(4, 0);
    durable.onTruncate(4);
    durable.begin(5, 0);
    durable.done(1, []);
    expect(durable.persistedIndex).toBe(3);
    durable.done(2, []);
    expect(durable.persistedIndex).toBe(3);
    durable.done(3, []);
    expect(durable.persistedIndex).toBe(5);
  });

  test("lowers the persisted index when durable entries are truncated", () => {
    const durable = new Durability(5, 0);
    durable.onTruncate(3);
    expect([durable.persistedIndex, durable.issuedIndex]).toEqual([2, 2]);
  });

  test("counts nothing as durable until the write of a snapshot completes", () => {
    const durable = new Durability(5, 0);
    durable.begin(6, 0);
    durable.onReset(20);
    durable.done(1, []);
    expect(durable.persistedIndex).toBe(0);
    durable.begin(22, 20);
    durable.done(2, []);
    expect(durable.persistedIndex).toBe(22);
  });

  test("holds messages until the next write completes, unless everything is durable", () => {
    const durable = new Durability(0, 0);
    const out: MessageDraft[] = [];
    durable.hold(ack(1));
    durable.assignToWrite(out);
    expect(out.map(({ index }) => index)).toEqual([1]);
    durable.begin(2, 0);
    durable.hold(ack(2));
    durable.assignToWrite(out);
    durable.hold(ack(3));
    durable.begin(3, 0);
    durable.assignToWrite(out);
    expect(out).toHaveLength(1);
    durable.done(1, out);
    expect(out.map(({ index }) => index)).toEqual([1, 2]);
    durable.done(2, out);
    expect(out.map(({ index }) => index)).toEqual([1, 2, 3]);
  });
});

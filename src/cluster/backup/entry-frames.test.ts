// Frames are read in the same way, wherever their stream is cut into pieces.
import { expect, test } from "vitest";
import { EntryType } from "../../raft/types.ts";
import { EntryFrameReader, framesOf } from "./entry-frames.ts";

test("pieces of every size give the same frames", () => {
  const entries = [0, 1, 70, 0, 5].map((length, at) => {
    return { index: at + 1, term: 2, type: EntryType.normal, data: Buffer.alloc(length, at) };
  });
  const bytes = framesOf(entries);
  for (let size = 1; size <= bytes.length; size++) {
    const reader = new EntryFrameReader("the test");
    const frames = [];
    for (let at = 0; at < bytes.length; at += size)
      frames.push(...reader.add(bytes.subarray(at, at + size)));
    reader.finish();
    expect(frames).toMatchObject(entries);
  }
});

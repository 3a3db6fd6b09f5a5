// Tests that the cached member list is either read intact or rejected.
import { describe, expect, test } from "vitest";
import { type ClusterMemberList, encodeMemberList } from "./member-list.ts";
import { decodeCacheFile, encodeCacheFile } from "./member-list-cache.ts";

const address = {
  host: "kvorum-1",
  peerPort: 17_000,
  clientPort: 7000,
  clusterPort: 0,
  httpPort: 0,
};
const list: ClusterMemberList = {
  version: 7,
  lastId: 3,
  members: [{ id: 1, token: "t", ...address }],
};

describe("the member list cache file", () => {
  test("round-trips", () => {
    expect(decodeCacheFile(encodeCacheFile(list))).toEqual(list);
  });

  test("is rejected if any bit is flipped", () => {
    const whole = encodeCacheFile(list);
    for (let bit = 0; bit < (whole.length - 1) * 8; bit++) {
      const bytes = Uint8Array.from(whole);
      bytes[bit >> 3]! ^= 1 << (bit & 7);
      expect(() => decodeCacheFile(bytes), `bit ${bit}`).toThrow("is corrupt");
    }
  });

  test("is accepted from the first release, without a checksum, if it is well formed", () => {
    const text = encodeMemberList(list);
    expect(decodeCacheFile(Buffer.from(`${text}\n`))).toEqual(list);
    expect(() => decodeCacheFile(Buffer.from(text.replace('"host"', '"hosu"')))).toThrow(
      "is corrupt",
    );
    expect(() => decodeCacheFile(Buffer.from(text.replace('"members"', '"nembers"')))).toThrow(
      "is corrupt",
    );
  });
});

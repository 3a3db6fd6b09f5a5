// Tests which address a node dials if the member list and other nodes disagree.
import { expect, test } from "vitest";
import { MemberListCache } from "./member-list-cache.ts";

const at = (peerPort: number) => ({ id: 1, token: "", host: "a", port: 1, peerPort });

test("a late report of a peer's former address does not replace the current one", () => {
  const cache = new MemberListCache(null, "", () => {});
  cache.update({ version: 1, lastId: 1, members: [at(10)] }, false);
  cache.update({ version: 2, lastId: 1, members: [at(20)] }, false);
  expect(cache.overrideAddress(at(10), true)).toBe(false);
  expect(cache.peers().get(1)).toEqual({ host: "a", port: 20 });
  expect(cache.overrideAddress(at(30), true)).toBe(true);
  // The peer itself may announce that it has moved back.
  expect(cache.overrideAddress(at(10))).toBe(true);
  expect(cache.peers().get(1)).toEqual({ host: "a", port: 10 });
});

test("an outdated report does not replace the address that the peer has announced", () => {
  const cache = new MemberListCache(null, "", () => {});
  cache.update({ version: 1, lastId: 1, members: [at(10)] }, false);
  expect(cache.overrideAddress(at(20))).toBe(true);
  expect(cache.overrideAddress(at(10), true)).toBe(false);
  expect(cache.peers().get(1)).toEqual({ host: "a", port: 20 });
});

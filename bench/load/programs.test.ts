// Tests the code that talks to other programs: etcd's messages and RESP replies.
import { describe, expect, test } from "vitest";
import { plain, ReplyReader } from "../../test/support/reply.ts";
import { putRequest, rangedKeys, keysRequest, memberStatus } from "./etcd-messages.ts";

describe("etcd message encoding", () => {
  test("encodes a put as a gRPC frame with key = 1 and value = 2", () => {
    expect(putRequest("ab", "c").toString("hex")).toBe("00000000070a026162120163");
  });

  test("encodes the length of a long value in two bytes", () => {
    const value = "v".repeat(300);
    expect(putRequest("k", value).subarray(5, 11).toString("hex")).toBe("0a016b12ac02");
  });

  test("requests only the keys of a range", () => {
    expect(keysRequest("a", "b", 1000).toString("hex")).toBe("000000000b0a016112016218e8074001");
  });

  test("extracts the keys from a range response", () => {
    const message = Buffer.from("0a02100112030a016112060a01622a01632002", "hex");
    const framed = Buffer.concat([Buffer.from([0, 0, 0, 0, message.length]), message]);
    expect(rangedKeys(framed)).toEqual(["a", "b"]);
  });

  test("decodes 64-bit IDs without loss of precision", () => {
    const id = "ffffffffffffffffff01";
    const message = Buffer.from(`0a0b10${id}1205332e342e3220${id}3864`, "hex");
    const framed = Buffer.concat([Buffer.from([0, 0, 0, 0, message.length]), message]);
    expect(memberStatus(framed)).toEqual({
      memberId: 2n ** 64n - 1n,
      leaderId: 2n ** 64n - 1n,
      version: "3.4.2",
      appliedIndex: 100n,
    });
  });

  test("rejects a truncated frame", () => {
    expect(() => rangedKeys(Buffer.from([0, 0, 0, 0, 9, 1]))).toThrow(RangeError);
  });
});

describe("ReplyReader", () => {
  test.each([
    { text: "+OK\r\n", reply: "OK" },
    { text: ":-3\r\n", reply: -3 },
    { text: "$3\r\na\nb\r\n", reply: "a\nb" },
    { text: "$-1\r\n", reply: null },
    { text: "*2\r\n$1\r\na\r\n*1\r\n:1\r\n", reply: ["a", [1]] },
    { text: "*-1\r\n", reply: null },
    { text: "-LOADING wait\r\n", reply: new Error("LOADING wait") },
  ])("$text", ({ text, reply }) => {
    const reader = new ReplyReader(Buffer.from(text));
    expect([plain(reader.next()!), reader.at]).toEqual([reply, text.length]);
    for (let cut = 0; cut < text.length; cut++) {
      expect(new ReplyReader(Buffer.from(text.slice(0, cut))).next()).toBeNull();
    }
  });

  test("rejects input that is not a RESP reply", () => {
    expect(() => new ReplyReader(Buffer.from("hello\r\n")).next()).toThrow("not a RESP reply");
  });
});

// Tests the frame that the replies of FT.SEARCH and FT.AGGREGATE share.
import { expect, test } from "vitest";
import { RespWriter } from "../../../resp/writer.ts";
import { endResults, startResults } from "./result-frame.ts";

test.each([
  [2, "*7 :9 "],
  [3, "%5 +attributes *0 +format +STRING +results *2 +total_results :9 +warning *0 "],
] as const)("the frame around two of nine results in RESP%i", (protocol, expected) => {
  const reply = new RespWriter(4096, Infinity);
  reply.protocol = protocol;
  startResults(9, 2, 3, reply);
  endResults(9, reply);
  expect(reply.take().toString().replaceAll("\r\n", " ")).toBe(expected);
});

// Tests the conversion of the `ASTRAY` errors of legacy leaders, and that similar replies are left
// unchanged.
import { expect, test } from "vitest";
import { CommandId } from "../ids.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import { encodeOperation, OperationBuffer } from "./operation.ts";
import { packUndeclared, readUndeclared } from "./txn-format.ts";
import { convertLegacyUndeclared } from "./legacy-undeclared.ts";

const UNDECLARED = { keys: [Buffer.from("one"), Buffer.from("two")], wantsAll: false };
const TEXT = `-ASTRAY ${Buffer.from(packUndeclared(UNDECLARED)).toString("base64")}\r\n`;

function operation(commandId: number): Uint8Array {
  const buffer = new OperationBuffer(64);
  encodeOperation(buffer, commandId, 0, 0, argsOfParts([]));
  return buffer.share();
}

function bulk(content: Buffer): Buffer {
  return Buffer.concat([Buffer.from(`$${content.length}\r\n`), content, Buffer.from("\r\n")]);
}

test("decodes the undeclared keys that a legacy leader reports", () => {
  const alone = convertLegacyUndeclared(operation(CommandId.script), Buffer.from(TEXT));
  expect(readUndeclared(alone)).toEqual(UNDECLARED);
  const together = Buffer.concat([Buffer.from("*1\r\n"), bulk(Buffer.from(TEXT))]);
  expect(
    readUndeclared(convertLegacyUndeclared(operation(CommandId.scriptPipeline), together)),
  ).toEqual(UNDECLARED);
  // The status, the time, the length of the participants' changes, and the reply.
  const borrowed = bulk(Buffer.concat([Buffer.of(1), Buffer.alloc(12), Buffer.from(TEXT)]));
  const packed = bulk(Buffer.from(packUndeclared(UNDECLARED)));
  expect(convertLegacyUndeclared(operation(CommandId.scriptedCommitTxn), borrowed)).toEqual(packed);
});

test.each(["-ASTRAY BgA=\r\n", "-ASTRAY BgAB\r\n", "-ASTRAY\r\n", "-ASTRAY x y\r\n", "$-1\r\n"])(
  "passes %j to the client unchanged",
  (text) => {
    const reply = Buffer.from(text);
    expect(convertLegacyUndeclared(operation(CommandId.script), reply)).toBe(reply);
  },
);

test("leaves the replies of other commands unchanged", () => {
  const reply = Buffer.from(TEXT);
  expect(convertLegacyUndeclared(operation(CommandId.get), reply)).toBe(reply);
});

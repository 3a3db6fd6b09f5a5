// Compatibility with leaders of releases before feature level 7, which report a script's undeclared
// keys in an `ASTRAY` error instead of its reply. Use this only for such leaders. Others use
// `packUndeclared`. COMPAT(beside 0.2.0)
import { viewOf } from "../../base/bytes.ts";
import { CommandId } from "../ids.ts";
import { readCommitReply } from "./txn-commit.ts";
import { TxnStatus } from "./txn-format.ts";
import { operationCommandId } from "./operation.ts";
import { isScripted } from "./script.ts";

const LF = 0x0a;
/** Matches the error alone, or as the only reply of a script pipeline. */
const TEXT = /^(?:\*1\r\n\$\d+\r\n)?-ASTRAY ([A-Za-z0-9+/]+=*)\r\n/;
const HEAD_BYTES = 2;

/** Converts a legacy leader's reply to an encoded operation into the current format. */
export function convertLegacyUndeclared(operation: Uint8Array, reply: Uint8Array): Uint8Array {
  const commandId = operationCommandId(viewOf(operation), 0);
  if (!isScripted(commandId)) return reply;
  if (commandId !== CommandId.scriptedCommitTxn) return undeclaredIn(reply) ?? reply;
  const content = reply.subarray(reply.indexOf(LF) + 1, -2);
  if (content[0] !== TxnStatus.done) return reply;
  const undeclared = undeclaredIn(readCommitReply(content).reply);
  if (undeclared === null) return reply;
  return Buffer.concat([Buffer.from(`$${undeclared.length}\r\n`), undeclared, Buffer.from("\r\n")]);
}

function undeclaredIn(reply: Uint8Array): Buffer | null {
  const text = TEXT.exec(
    Buffer.from(reply.buffer, reply.byteOffset, reply.length).toString("latin1"),
  );
  const bytes = Buffer.from(text?.[1] ?? "", "base64");
  const reportsAny = bytes.length > HEAD_BYTES || bytes[1] === 1;
  return bytes[0] === TxnStatus.undeclared && reportsAny && hasValidNames(bytes) ? bytes : null;
}

/** Whether the length-prefixed names end exactly at the end of the bytes. */
function hasValidNames(bytes: Buffer): boolean {
  let at = HEAD_BYTES;
  while (at + 4 <= bytes.length) at += 4 + bytes.readUInt32LE(at);
  return at === bytes.length;
}

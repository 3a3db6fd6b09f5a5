// Packs a pipeline of scripts for a cross-shard request, so that each source is sent only once.
// The layout is in docs/internals/cross-shard-transactions.md.
import { ByteReader, pack } from "../../base/byte-cursor.ts";
import { viewOf } from "../../base/bytes.ts";
import { Args } from "../../resp/args.ts";
import { CommandId } from "../ids.ts";
import { decodeOperation, operationCommandId, operationLength } from "./operation.ts";
import { SOURCE_INDEX } from "./script.ts";

const PIECE_HEADER_BYTES = 12;

/** Returns null unless the operation is a pipeline in which a source is repeated. */
export function packRepeatedSources(operation: Uint8Array): Uint8Array | null {
  const view = viewOf(operation);
  if (operationCommandId(view, 0) !== CommandId.scriptPipeline) return null;
  const [pipeline, script] = [new Args(), new Args()];
  decodeOperation(operation, view, 0, pipeline);
  const offsetsByLength = new Map<number, number>();
  const pieces: Uint8Array[] = [];
  let packedUpTo = 0;
  for (let index = 1; index < pipeline.count; index++) {
    if (operationCommandId(view, pipeline.offset(index)) !== CommandId.script) continue;
    decodeOperation(operation, view, pipeline.offset(index), script);
    const [at, source] = [script.offset(SOURCE_INDEX), script.bytesAt(SOURCE_INDEX)];
    const { length } = source;
    const from = offsetsByLength.get(length);
    offsetsByLength.set(length, at);
    if (from === undefined || length <= PIECE_HEADER_BYTES) continue;
    if (Buffer.compare(source, operation.subarray(from, from + length)) !== 0) continue;
    pieces.push(...pieceOf(operation.subarray(packedUpTo, at), from, length));
    packedUpTo = at + length;
  }
  if (pieces.length === 0) return null;
  return Buffer.concat([...pieces, ...pieceOf(operation.subarray(packedUpTo), 0, 0)]);
}

/** Encodes bytes that are followed by a copy of an earlier range of the operation. */
function pieceOf(bytes: Uint8Array, copyFrom: number, copyLength: number): Uint8Array[] {
  return [pack((out) => out.u32(bytes.length).u32(copyFrom).u32(copyLength)), bytes];
}

/** Restores the operation from the result of {@link packRepeatedSources}. */
export function unpackRepeatedSources(packed: Uint8Array): Uint8Array {
  const operation = Buffer.allocUnsafe(operationLength(viewOf(packed), PIECE_HEADER_BYTES));
  for (let input = new ByteReader(packed), to = 0; input.left > 0;) {
    const [length, copyFrom, copyLength] = [input.u32(), input.u32(), input.u32()];
    operation.set(input.bytes(length), to);
    operation.copyWithin(to + length, copyFrom, copyFrom + copyLength);
    to += length + copyLength;
  }
  return operation;
}

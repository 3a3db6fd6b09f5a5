// Lets the scripts of a cross-shard batch share their sources, so that each source is copied and
// sent only once. The layout is in docs/internals/cross-shard-transactions.md.
import { ByteReader } from "../../base/byte-cursor.ts";
import { viewOf } from "../../base/bytes.ts";
import { Args } from "../../resp/args.ts";
import { CommandId } from "../ids.ts";
import {
  decodeOperation,
  FLAGS_AT,
  hasCommandId,
  OPERATION_SHARED_SOURCE,
  operationFlags,
  operationLength,
} from "./operation.ts";
import { SOURCE_INDEX } from "./script.ts";

const PIECE_HEADER_BYTES = 12;
const NUMBER_BYTES = 4;
/** A shorter source is cheaper to copy than to replace. */
const SHARED_BYTES_MIN = 256;

/** Replaces each repeated source with the index of an earlier operation that contains it. */
export function shareSources(operations: readonly Uint8Array[]): Uint8Array[] {
  const firstByLength = new Map<number, { readonly index: number; readonly source: Uint8Array }>();
  let script: Args | undefined;
  return operations.map((bytes, index) => {
    if (bytes.length < SHARED_BYTES_MIN || !hasCommandId(bytes, 0, CommandId.script)) return bytes;
    decodeOperation(bytes, viewOf(bytes), 0, (script ??= new Args()));
    const [at, source] = [script.offset(SOURCE_INDEX), script.bytesAt(SOURCE_INDEX)];
    if (source.length < SHARED_BYTES_MIN) return bytes;
    const first = firstByLength.get(source.length);
    if (first === undefined || Buffer.compare(first.source, source) !== 0) {
      firstByLength.set(source.length, { index, source });
      return bytes;
    }
    const parts = [bytes.subarray(0, at + NUMBER_BYTES), bytes.subarray(at + source.length)];
    const short = Buffer.concat(parts);
    short.writeUInt32LE(short.length, 0);
    short[FLAGS_AT] = OPERATION_SHARED_SOURCE;
    short.writeUInt32LE(NUMBER_BYTES, at - NUMBER_BYTES);
    short.writeUInt32LE(first.index, at);
    return short;
  });
}

/**
 * Decodes the scripts of a batch, with their sources. Returns undefined for its other operations.
 *
 * @param batch Its arguments are the result of {@link shareSources}.
 */
export function scriptsOfBatch({ bytes, view, offsets, count }: Args): (Args | undefined)[] {
  const scripts: (Args | undefined)[] = [];
  for (const at of offsets.subarray(1, count)) {
    const script = hasCommandId(bytes, at, CommandId.script) ? new Args(16) : undefined;
    scripts.push(script);
    if (script === undefined) continue;
    decodeOperation(bytes, view, at, script);
    if ((operationFlags(bytes, at) & OPERATION_SHARED_SOURCE) === 0) continue;
    const first = scripts[view.getUint32(script.offset(SOURCE_INDEX), true)]!;
    script.offsets[SOURCE_INDEX] = first.offset(SOURCE_INDEX);
    script.lengths[SOURCE_INDEX] = first.length(SOURCE_INDEX);
  }
  return scripts;
}

/** Restores a pipeline of scripts that a node of 0.6.0 has packed. */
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

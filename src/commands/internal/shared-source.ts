// Lets calls of a cached script share its source instead of copying it. Libraries such as BullMQ
// call scripts of 40 KB with a few hundred bytes of arguments. See docs/internals/scripts.md.
import type { Args } from "../../resp/args.ts";
import {
  encodeOperation,
  OPERATION_HEADER_BYTES,
  OperationBuffer,
  operationLength,
} from "./operation.ts";
import { CommandId } from "../ids.ts";
import { SOURCE_INDEX } from "./script.ts";

const sharedSources = new WeakMap<Args, Uint8Array>();

/** Declares that the source in `args` always equals `source`, and that `source` never changes. */
export function shareSource(args: Args, source: Uint8Array): void {
  sharedSources.set(args, source);
}

/**
 * Appends a script operation. If its source is shared, the operation gets an empty source instead,
 * and the shared one is returned. Such an operation must never leave this node.
 */
export function encodeScript(
  buffer: OperationBuffer,
  database: number,
  args: Args,
): Uint8Array | undefined {
  const source = sharedSources.get(args);
  if (source !== undefined) args.lengths[SOURCE_INDEX] = 0;
  encodeOperation(buffer, CommandId.script, database, 0, args);
  if (source !== undefined) args.lengths[SOURCE_INDEX] = source.length;
  return source;
}

/** Returns a buffer with the complete form of an operation that {@link encodeScript} shortened. */
export function withSource(
  { bytes, view }: OperationBuffer,
  at: number,
  source: Uint8Array,
): OperationBuffer {
  const size = operationLength(view, at) + source.length;
  let sourceAt = at + OPERATION_HEADER_BYTES + 4;
  // Each argument starts with its length. The command name, argument 0, is not encoded.
  for (let index = 1; index < SOURCE_INDEX; index++) sourceAt += 4 + view.getUint32(sourceAt, true);
  const head = sourceAt + 4 - at;
  const complete = new OperationBuffer(size);
  complete.skip(size);
  bytes.copy(complete.bytes, 0, at, at + head);
  complete.bytes.set(source, head);
  bytes.copy(complete.bytes, head + source.length, at + head, at + size - source.length);
  complete.view.setUint32(0, size, true);
  complete.view.setUint32(head - 4, source.length, true);
  return complete;
}

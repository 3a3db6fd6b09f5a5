// Encodes and decodes the payload of FUNCTION DUMP and FUNCTION RESTORE, in Redis's format.
import { viewOf } from "../../../base/bytes.ts";
import { limits } from "../../../base/limits/limits.ts";
import { ByteRange } from "../../../commands/rdb/byte-range.ts";
import { crc64 } from "../../../commands/rdb/crc64.ts";
import { PayloadWriter } from "../../../commands/rdb/payload-writer.ts";
import {
  FOOTER_BYTES,
  isRdbVersionSupported,
  RDB_VERSION_WRITTEN,
} from "../../../commands/rdb/rdb-format.ts";
import { RdbReader } from "../../../commands/rdb/rdb-reader.ts";
import { SEMANTICS_OF } from "../../../base/features.ts";

/** The RDB opcode that precedes each library. */
const LIBRARY_OPCODE = 0xf5;
/**
 * An upper bound on the ratio of a payload's size to that of its libraries, however short they are.
 */
const PAYLOAD_RATIO_MAX = 1.25;

/** Encodes library sources as one payload. */
export function dumpLibraries(sources: readonly Uint8Array[]): Uint8Array {
  const writer = new PayloadWriter();
  for (const source of sources) {
    writer.byte(LIBRARY_OPCODE);
    writer.string(source, viewOf(source), 0, source.length);
  }
  writer.end(RDB_VERSION_WRITTEN);
  return Buffer.from(writer.bytes.subarray(0, writer.byteCount));
}

/**
 * Returns copies of the sources in a payload. Returns "damaged" if the payload is corrupt, or "too
 * long" if the sources exceed the size limit for libraries.
 */
export function readLibraries(payload: Uint8Array): Uint8Array[] | "damaged" | "too long" {
  const view = viewOf(payload);
  const end = payload.length - FOOTER_BYTES;
  if (end < 0 || !isRdbVersionSupported(view.getUint16(end, true), SEMANTICS_OF.redis8)) {
    return "damaged";
  }
  const bytesMax = limits.librariesBytesMax;
  if (end > bytesMax * PAYLOAD_RATIO_MAX) return "too long";
  const { high, low } = crc64(payload, 0, end + 2);
  if (view.getInt32(end + 2, true) !== low || view.getInt32(end + 6, true) !== high) {
    return "damaged";
  }
  const reader = new RdbReader();
  reader.open(payload, view, 0, end, bytesMax);
  const sources: Uint8Array[] = [];
  const source = new ByteRange();
  while (reader.remaining > 0) {
    if (reader.byte() !== LIBRARY_OPCODE || !reader.string(source)) {
      return reader.exceedsDecompressedMax ? "too long" : "damaged";
    }
    sources.push(
      new Uint8Array(source.bytes.subarray(source.offset, source.offset + source.length)),
    );
  }
  return reader.isCorrupt ? "damaged" : sources;
}

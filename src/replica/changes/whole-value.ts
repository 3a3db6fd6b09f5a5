// A key as it is now, as a change: for copies, and for commands whose result only the value tells.
import type { CommandContext } from "../../commands/command.ts";
import { NO_EXPIRY, RecordType } from "../../keyspace/keyspace.ts";
import { type ChangeWriter, EVENTS, ONLY_KEY } from "./change-format.ts";

/** Writes a "copy" of a key, with the key's own version; nothing when it is not there. */
export function writeCopy(
  out: ChangeWriter,
  { keyspace }: CommandContext,
  database: number,
  key: Uint8Array,
): void {
  const ref = keyspace.peek(database, new DataView(key.buffer), key.byteOffset, key.length);
  if (ref === 0) return;
  const isPlain =
    keyspace.typeOf(ref) === RecordType.string && keyspace.expireAtOf(ref) === NO_EXPIRY;
  const [version, position] = [keyspace.versionIndexOf(ref), keyspace.versionPositionOf(ref)];
  out.begin(EVENTS.indexOf("copy"), database, isPlain ? 1 : ONLY_KEY, version, position);
  if (isPlain) out.text("SET");
  out.word(key);
  if (isPlain) {
    const [offset, length] = [keyspace.valueOffsetOf(ref), keyspace.valueLengthOf(ref)];
    out.range(keyspace.bytesOf(ref), keyspace.viewOf(ref), offset, length);
  }
  out.end();
}

// Encodes and decodes the data of a Raft configuration entry. The format is described in
// docs/internals/raft-config-format.md.
import { ByteReader, type ByteWriter, pack } from "../base/byte-cursor.ts";
import { limits } from "../base/limits/limits.ts";
import { DbError } from "../base/errors.ts";
import { confError } from "./conf-change.ts";
import type { ConfState, NodeId } from "./types.ts";

const VERSION = 1;
const FLAG_AUTO_LEAVE = 1;

/**
 * The contents of a `config` entry: the whole resulting configuration and the proposer's context.
 */
export interface ConfRecord {
  readonly conf: ConfState;
  readonly context: Uint8Array;
}

/**
 * Encodes a configuration, for a `config` entry or for storage with a snapshot.
 *
 * @throws DbError RAFT_CONF_INVALID if `conf` is invalid or `context` is too long.
 */
export function encodeConf(conf: ConfState, context: Uint8Array): Uint8Array {
  const fault = confError(conf);
  if (fault !== null) throw new DbError("RAFT_CONF_INVALID", fault);
  if (context.length > limits.confContextBytesMax) {
    throw new DbError("RAFT_CONF_INVALID", "the context is too long", { bytes: context.length });
  }
  const bytes = pack((out) => {
    out.u8(VERSION).u8(conf.autoLeave ? FLAG_AUTO_LEAVE : 0);
    for (const ids of [conf.voters, conf.votersOutgoing, conf.learners, conf.learnersNext])
      putVarint(out, ids.length).each(ids, (id) => putVarint(out, id));
    putVarint(out, context.length).bytes(context);
  });
  // The entry is kept for a long time, so it must not hold on to a buffer of Node's pool.
  return new Uint8Array(bytes);
}

/**
 * Decodes the output of {@link encodeConf}. The returned context is a view of `bytes`.
 *
 * @throws DbError RAFT_CONF_DAMAGED if `bytes` is not a valid encoding.
 */
export function decodeConf(bytes: Uint8Array): ConfRecord {
  const reader = new ByteReader(bytes, 0, (at) => corrupt("the entry is truncated", at));
  if (reader.u8() !== VERSION) throw corrupt("unknown version", 0);
  const flags = reader.u8();
  if ((flags & ~FLAG_AUTO_LEAVE) !== 0) throw corrupt("unknown flags", 1);
  const conf: ConfState = {
    voters: readIds(reader),
    votersOutgoing: readIds(reader),
    learners: readIds(reader),
    learnersNext: readIds(reader),
    autoLeave: flags === FLAG_AUTO_LEAVE,
  };
  const length = readVarint(reader);
  if (length > limits.confContextBytesMax || length !== reader.left) {
    throw corrupt("the context length does not match the entry", reader.at);
  }
  const fault = confError(conf);
  if (fault !== null) throw corrupt(fault, 0);
  return { conf, context: reader.rest() };
}

/** Appends `value` as LEB128. Uses division, because shifts would truncate it to 32 bits. */
function putVarint(out: ByteWriter, value: number): ByteWriter {
  let rest = value;
  for (; rest >= 128; rest = Math.floor(rest / 128)) out.u8((rest % 128) + 128);
  return out.u8(rest);
}

/** Reads a LEB128 number, which must have at most 8 bytes, be at most 2^53 - 1, and be minimal. */
function readVarint(reader: ByteReader): number {
  let value = 0;
  for (let length = 1, scale = 1; ; length++, scale *= 128) {
    const byte = reader.u8();
    value += (byte & 127) * scale;
    if (length > 8 || value > Number.MAX_SAFE_INTEGER) throw corrupt("number too large", reader.at);
    if (byte === 0 && length > 1) throw corrupt("number not in its shortest form", reader.at);
    if (byte < 128) return value;
  }
}

function readIds(reader: ByteReader): NodeId[] {
  const count = readVarint(reader);
  if (count > limits.membersMax) throw corrupt("too many members", reader.at);
  return reader.list(count, readVarint);
}

function corrupt(reason: string, offset: number): DbError {
  return new DbError("RAFT_CONF_DAMAGED", `corrupt Raft configuration entry: ${reason}`, {
    offset,
  });
}

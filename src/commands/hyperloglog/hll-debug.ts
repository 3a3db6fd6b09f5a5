// PFDEBUG, which inspects the registers of a HyperLogLog, and PFSELFTEST, which tests the
// estimates.
import { viewOf } from "../../base/bytes.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { RegisterSet } from "./hll-count.ts";
import { denseRegister, HEADER_BYTES, REGISTERS } from "./hll-format.ts";
import { HyperLogLog } from "./hyper-log-log.ts";
import { RegisterUpdate } from "./murmur-hash.ts";
import { CORRUPT, loadRecord, rejectNonHyperLogLog, storeHyperLogLog } from "./open-hll.ts";
import { isLongZeros, isValueRun, runBytes, runLength, runValue } from "./sparse-runs.ts";

export const debugCommands: readonly DataCommand[] = defineCommands("hyperloglog", [
  {
    name: "pfdebug",
    id: 64,
    flags: ["write", "denyoom", "admin"],
    keyAccess: ["RW access"],
    summary:
      "Returns the registers (GETREG), runs (DECODE) or encoding (ENCODING) of a HyperLogLog. " +
      "TODENSE and GETREG convert it to the dense encoding.",
    syntax: "subcommand key",
    since: "2.8.9",
    complexity: "O(1), with 16384 registers",
    events: "none",
    feed: "stores",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: pfdebug,
  },
  {
    name: "pfselftest",
    id: 65,
    flags: ["admin"],
    summary: "Runs a self-test of HyperLogLog registers and estimates.",
    since: "2.8.9",
    complexity: "O(1), tens of milliseconds",
    costsByValue: true,
    apply: pfselftest,
  },
]);

const opened = new HyperLogLog();

function pfdebug(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const ref = findKey(context, args, 2);
  if (ref === 0) {
    reply.error("ERR The specified key does not exist");
    return;
  }
  if (rejectNonHyperLogLog(context, ref, reply)) return;
  if (!loadRecord(context, ref, opened)) {
    reply.error(CORRUPT);
    return;
  }
  const wasDense = opened.isDense;
  if (args.is(1, "ENCODING")) {
    reply.simple(wasDense ? "dense" : "sparse");
  } else if (args.is(1, "DECODE")) {
    if (wasDense) reply.error("ERR HLL encoding is not sparse");
    else reply.bulkText(decode(opened));
  } else if (args.is(1, "GETREG") || args.is(1, "TODENSE")) {
    if (!opened.toDense()) {
      reply.error(CORRUPT);
      return;
    }
    if (!wasDense) storeHyperLogLog(context, args, 2, ref, opened);
    if (args.is(1, "GETREG")) replyRegisters(reply);
    else reply.integer(wasDense ? 0 : 1);
  } else {
    reply.error(`ERR Unknown PFDEBUG subcommand '${args.text(1).split("\0", 1)[0]}'`);
  }
}

function replyRegisters(reply: ReplyWriter): void {
  reply.array(REGISTERS);
  for (let index = 0; index < REGISTERS; index++) {
    reply.integer(denseRegister(opened.bytes, 0, index));
  }
}

/**
 * Formats the runs of a sparse value: `z:` and `Z:` for zeros, and `v:` for a value and its count.
 */
function decode({ bytes, length }: HyperLogLog): string {
  const runs: string[] = [];
  for (let at = HEADER_BYTES; at < length; at += runBytes(bytes[at]!)) {
    const run = bytes[at]!;
    const covered = runLength(bytes, at, length);
    if (isValueRun(run)) runs.push(`v:${runValue(run)},${covered}`);
    else runs.push(`${isLongZeros(run) ? "Z" : "z"}:${covered}`);
  }
  return runs.join(" ");
}

/** The number of elements in the self-test. The estimate is checked at every power of two. */
const TESTED_ELEMENTS = 1 << 16;
/** The allowed error of an estimate, as a multiple of its standard error. */
const STANDARD_ERRORS_MAX = 5;

function pfselftest(_context: CommandContext, _args: Args, reply: ReplyWriter): void {
  const sparse = new HyperLogLog();
  const dense = new HyperLogLog();
  const bytes = new Uint8Array(8);
  const view = viewOf(bytes);
  const update = new RegisterUpdate();
  sparse.clear();
  dense.clear();
  dense.toDense();
  for (let count = 1, checked = 1; count <= TESTED_ELEMENTS; count++) {
    view.setUint32(0, count, true);
    update.compute(view, 0, bytes.length);
    sparse.set(update.index, update.value);
    dense.set(update.index, update.value);
    if (count !== checked) continue;
    checked *= 2;
    const estimate = estimateOf(dense);
    if (estimateOf(sparse) !== estimate) {
      reply.error("TESTFAILED dense/sparse disagree");
      return;
    }
    const errorMax = Math.ceil((STANDARD_ERRORS_MAX * 1.04 * count) / Math.sqrt(REGISTERS));
    if (Math.abs(estimate - count) > errorMax) {
      reply.error(`TESTFAILED Too big error. card:${count} abserr:${Math.abs(estimate - count)}`);
      return;
    }
  }
  reply.ok();
}

function estimateOf(value: HyperLogLog): number {
  const registers = new RegisterSet();
  registers.clear();
  registers.merge(value.bytes, 0, value.length);
  return registers.estimate();
}

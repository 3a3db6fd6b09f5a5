// The change feed feature: the setting `changefeed-retention`, KV.CHANGES, and XREAD on
// `__changes@` streams. See docs/guides/change-data-capture.md.
import type { FeedEvent } from "../../../cluster/changefeed/feed-types.ts";
import { integerArgument } from "../../../commands/arguments.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../../../commands/errors.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import { family } from "../../commands/family.ts";
import type { Feature } from "../../core/feature.ts";
import type { Session } from "../../core/session.ts";
import { readsOnlyFeed, runOnFeed, DEFAULT_COUNT, writeBytes } from "./feed-stream.ts";
import { FeedRetention, retentionParameter } from "./feed-retention.ts";
import { FeedReaders } from "./feed-readers.ts";
import { releaseParameter } from "./release-setting.ts";

interface KvChangesOptions {
  from: string | null;
  copy: boolean;
  wantsMarkers: boolean;
  prefix: Buffer;
  database: number | null;
  countMax: number;
  waitMs: number;
}

/** Parses the options of KV.CHANGES. Returns an error reply if they are invalid. */
function optionsOf(args: Args, database: number): KvChangesOptions | string {
  const defaults = {
    from: null,
    copy: false,
    wantsMarkers: false,
    countMax: DEFAULT_COUNT,
    waitMs: 0,
  };
  const options: KvChangesOptions = { ...defaults, prefix: Buffer.alloc(0), database };
  for (let at = 1; at < args.count; at++) {
    if (args.is(at, "COPY")) options.copy = true;
    else if (args.is(at, "ALLDBS")) options.database = null;
    else if (args.is(at, "MARKERS")) options.wantsMarkers = true;
    else if (at + 1 === args.count) return SYNTAX_ERROR;
    else if (args.is(at, "FROM")) options.from = args.text(++at);
    else if (args.is(at, "PREFIX")) options.prefix = Buffer.from(args.bytesAt(++at));
    else if (args.is(at, "COUNT")) {
      options.countMax = integerArgument(args, ++at);
      if (!(options.countMax > 0)) return NOT_AN_INTEGER;
    } else if (args.is(at, "BLOCK")) {
      const ms = integerArgument(args, ++at);
      if (!(ms >= 0)) return NOT_AN_INTEGER;
      options.waitMs = ms === 0 ? Infinity : ms;
    } else return SYNTAX_ERROR;
  }
  const isValid =
    !options.wantsMarkers || (options.database === null && options.prefix.length === 0);
  return isValid ? options : "ERR MARKERS requires ALLDBS, and cannot be combined with PREFIX";
}

function write(events: readonly FeedEvent[], reply: ReplyWriter): void {
  reply.array(events.length);
  for (const { id, event, database, key, command: words, version, more } of events) {
    reply.array(7);
    reply.bulkText(id);
    reply.bulkText(event);
    reply.integer(database);
    if (key === null) reply.nil();
    else writeBytes(key, reply);
    if (words === null) reply.nilArray();
    else reply.array(words.length);
    for (const word of words ?? []) writeBytes(word, reply);
    reply.bulkText(version);
    reply.integer(more ? 1 : 0);
  }
}

function changes(session: Session, args: Args, reply: ReplyWriter): void {
  const options = optionsOf(args, session.state.database);
  if (typeof options === "string") return reply.error(options);
  const { database, prefix, copy, wantsMarkers } = options;
  session.server.get(FeedReaders).read(session, args, {
    ...options,
    filter: { database, prefix, wantsMarkers },
    name: `${database} ${copy} ${wantsMarkers} ${prefix.toString("latin1")}`,
    hidesStart: false,
    idOf: ({ id }) => id,
    write,
  });
}

const commands = family("generic", [
  {
    name: "kv.changes",
    flags: ["readonly", "blocking", "noscript", "no_multi"],
    barrier: true,
    summary:
      "Reads the next changes from the change feed, in order and without duplicates. With " +
      "COPY, starts with an initial snapshot of all keys.",
    syntax:
      "[FROM id] [COPY] [PREFIX prefix] [ALLDBS] [MARKERS] " +
      "[COUNT count:integer] [BLOCK milliseconds:integer]",
    complexity: "O(N) where N is the number of changes scanned",
    since: "0.3.0",
    run: changes,
  },
]);

export const changeFeedFeature: Feature = {
  parts: [FeedRetention, FeedReaders],
  services: { feed: FeedRetention },
  commands,
  parameters: [retentionParameter, releaseParameter],
  runSpecial: runOnFeed,
  checksOwnKeys: readsOnlyFeed,
  metricsAfter: {
    kvorum_snapshot_ok: [
      {
        name: "kvorum_kept_changes_bytes",
        type: "gauge",
        help: "Bytes of changes that this node retains on disk for the change feed.",
        read: (server, samples) => samples.add(server.get(FeedRetention).bytes),
      },
      {
        name: "kvorum_change_readers",
        type: "gauge",
        help: "Number of change feed readers on this node.",
        read: (server, samples) => samples.add(server.get(FeedReaders).count),
      },
    ],
  },
  attach: (server, { node }) => {
    server.get(FeedRetention).attach(node.retainedChanges);
    server.get(FeedReaders).attach(node.changeFeed);
    node.isReleaseTimerOff = () => server.options.delayRelease === "feed";
  },
};

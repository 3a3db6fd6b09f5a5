// The setting `changefeed-retention`: how many changes a node retains, and for how long.
import { KIB } from "../../../base/limits/limit.ts";
import {
  type RetainedChanges,
  type ChangeRetention,
  RETAIN_ALL,
} from "../../../cluster/changefeed/retained-changes.ts";
import { type Parameter, shared, tunable } from "../../config/parameter.ts";
import { type ParsedValue, readMemory, UNBOUNDED } from "../../config/values.ts";
import type { FeaturePart } from "../../core/feature.ts";
import type { RespServer } from "../../core/resp-server.ts";
import type { Session } from "../../core/session.ts";
import type { FeedReport } from "../../report/types.ts";
import { FeedReaders } from "./feed-readers.ts";

const OFF = "no";
const BYTES_MIN = 16 * KIB;
/** The size limit if only a duration is given, so that retained changes cannot fill the disk. */
const DEFAULT_BYTES = 2 ** 30;
const UNIT_MS: Readonly<Record<string, number>> = { s: 1e3, min: 60e3, h: 3600e3, d: 86_400e3 };
const INVALID_RETENTION =
  'argument must be "no", a size of at least 16kb (kb, mb, gb), a duration (s, min, h, d), or ' +
  'both a size and a duration, such as "4gb 24h"';

interface RetentionSetting {
  readonly text: string;
  readonly keep: ChangeRetention | null;
}

/** Applies the retention setting to the node's retained changes, and reports on the feed. */
export class FeedRetention implements FeaturePart {
  setting: RetentionSetting = { text: OFF, keep: null };
  #retained: RetainedChanges | null = null;
  /** Whether the node has loaded the cluster's settings. No changes are dropped until then. */
  #isSettingLoaded = false;
  readonly #server: RespServer;

  constructor(server: RespServer) {
    this.#server = server;
  }

  report(): FeedReport {
    const { text, keep } = this.setting;
    const readers = this.#server.get(FeedReaders).count;
    return { logKeep: keep === null ? null : text, keptBytes: this.bytes, readers };
  }

  onStandbyActive(session: Session): void {
    this.#server.get(FeedReaders).onStandbyActive(session);
  }

  /** The size of the retained changes in this node's files. */
  get bytes(): number {
    return this.#retained?.bytes ?? 0;
  }

  attach(retained: RetainedChanges): void {
    this.#retained = retained;
    this.#server.parts.setEnabled(this, true);
    this.set(this.setting);
  }

  set(setting: RetentionSetting): void {
    this.setting = setting;
    if (this.#isSettingLoaded) this.#retained?.configure(setting.keep);
    else if (setting.keep !== null) this.#retained?.configure(RETAIN_ALL);
  }

  onApplied(): void {
    if (this.#server.backend.systemIndex < 0) return;
    this.#server.parts.setEnabled(this, false);
    this.#isSettingLoaded = true;
    this.set(this.setting);
  }
}

function read(given: string): ParsedValue<RetentionSetting> {
  const words = given.toLowerCase().trim().split(/\s+/);
  const text = words.join(" ");
  if ([OFF, "", "0"].includes(text)) return { value: { text: OFF, keep: null } };
  const times = words.flatMap((word) => {
    const [, count, unit = ""] = /^([1-9]\d{0,8})(s|min|h|d)$/.exec(word) ?? [];
    return count === undefined ? [] : [Number(count) * UNIT_MS[unit]!];
  });
  // A bare "m" is not accepted, because it could mean minutes.
  const sizes = words.flatMap((word) => {
    const size = /^\d+([kmg]b)?$/.test(word) ? readMemory(word, BYTES_MIN, UNBOUNDED) : null;
    return size !== null && "value" in size ? [size.value] : [];
  });
  if (times.length > 1 || sizes.length > 1 || times.length + sizes.length < words.length) {
    return { error: INVALID_RETENTION };
  }
  const keep = { bytesMax: sizes[0] ?? DEFAULT_BYTES, ageMsMax: times[0] ?? Infinity };
  return { value: { text, keep } };
}

const retention = shared(
  tunable({
    name: "changefeed-retention",
    value: "size time",
    defaultValue: OFF,
    summary:
      "Size and duration of the changes that each node retains for the change feed, such as " +
      '"4gb 24h". A duration without a size retains at most 1gb, and "no" disables the feed.',
    get: (server) => server.get(FeedRetention).setting.text,
    read,
    set: (server, setting) => server.get(FeedRetention).set(setting),
  }),
);

/** The `changefeed-retention` setting. */
export const retentionParameter: Parameter = { ...retention, storedName: "log-keep" };

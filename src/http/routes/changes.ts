// The endpoint of the change feed, for change data capture (CDC).
import * as z from "zod";
import { bytesParameter } from "../request-input.ts";
import { type HttpRoute, route } from "../route.ts";
import { databaseSchema } from "./key-request.ts";

/** GET /v1/changes, which streams changes as server-sent events. */
export const readChanges: HttpRoute = route({
  method: "GET",
  path: "/v1/changes",
  group: "Changes",
  summary: "Stream the change feed: every change of a key, once and in order",
  notes:
    "The response is a stream of server-sent events for change data capture (CDC). Each " +
    "event has an `id` from which you can resume on any node. `Last-Event-ID` takes " +
    'precedence over `from`. The data of a change looks like `{"id": "...", "event": ' +
    '"set", "database": 0, "key": "user:1", "command": ["SET", "user:1", "ann"], ' +
    '"version": "7.0", "more": false}`. A `position` event reports that there are no ' +
    "further changes up to its `id`. A `problem` event reports why the stream ends. The " +
    "status is 409 if `changefeed-retention` is not set, and 410, with the `oldest` " +
    "available position, if the requested changes are no longer retained. Keys that the " +
    "user may not read are omitted. For the guarantees, see " +
    "`docs/guides/change-data-capture.md`.",
  query: z.object({
    db: databaseSchema,
    prefix: bytesParameter
      .default("")
      .describe("Only keys with this prefix (any bytes, percent-encoded)"),
    from: z
      .string()
      .optional()
      .describe(
        "The last `id` received, or `0` for the oldest retained change. By default, the " +
          "stream starts at the current position",
      ),
    copy: z
      .stringbool()
      .default(false)
      .describe(
        "With `yes`, an initial snapshot of the keys is sent if `from` is missing or too old",
      ),
  }),
  headers: ["Last-Event-ID"],
  response: "events",
  example: '--max-time 1 -N "$URL/v1/changes?prefix=user:"',
  run: async (call) => {
    const { context, request, query } = call;
    const options = [
      ...(query.copy ? ["COPY"] : []),
      ...(query.prefix === "" ? [] : ["PREFIX", query.prefix]),
    ];
    const last = String(request.headers["last-event-id"] ?? "");
    const from = last === "" ? (query.from ?? null) : last;
    await context.changes.serve(call, query.db, options, from);
    return call.reply;
  },
});

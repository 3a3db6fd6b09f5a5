// Pub/Sub endpoints: publishing to a channel and subscribing to it.
import type { FastifyRequest } from "fastify";
import * as z from "zod";
import { jsonBytes, textOf } from "../json-values.ts";
import { percentDecoded } from "../request-input.ts";
import { throwIfError, Problem } from "../problem.ts";
import { route, type HttpRoute } from "../route.ts";
import { runCommand } from "../run-command.ts";

/** The URL path that precedes a channel name. */
export const CHANNELS_PATH = "/v1/channels/";

/**
 * Returns the channel name in a request's path, which can be any bytes.
 * @throws Problem
 */
function channelOf({ originalUrl }: FastifyRequest): Buffer {
  // The router also matches a percent-encoded prefix, so the original URL may start differently.
  const [name = ""] = originalUrl.startsWith(CHANNELS_PATH)
    ? originalUrl.slice(CHANNELS_PATH.length).split("?")
    : [];
  if (name === "")
    throw new Problem("NOT_FOUND", `the path must have the form ${CHANNELS_PATH}{channel}`);
  return percentDecoded(name);
}

const publish = route({
  method: "POST",
  path: "/v1/channels/{channel}",
  group: "Messages",
  summary: "Publish the request body to a channel's subscribers on all nodes",
  notes: "For the delivery guarantees, see `docs/guides/pubsub.md`.",
  body: "bytes",
  response: z.object({
    listeners: z.int().describe("The number of subscribers to which it was sent"),
  }),
  example: "-X POST --data-binary 'Hello' $URL/v1/channels/news",
  run: async (call) => {
    const args = ["PUBLISH", channelOf(call.request), call.body];
    return { listeners: Number(textOf(throwIfError(await runCommand(call, 0, args)))) };
  },
});

const subscribe = route({
  method: "GET",
  path: "/v1/channels/{channel}",
  group: "Messages",
  summary: "Subscribe to a channel",
  notes:
    'The response is a stream of server-sent events with data such as `{"channel": "news", ' +
    '"message": "Hello"}`. The subscription is active once the response starts. The stream ' +
    "ends if the login expires, the user loses access to the channel, or the node stops. A " +
    "slow subscriber is disconnected according to the `pubsub` class of " +
    "`client-output-buffer-limit`.",
  query: z.object({
    pattern: z
      .stringbool()
      .default(false)
      .describe("Treats the channel name as a glob pattern, such as `user:*`"),
  }),
  response: "events",
  example: "--max-time 1 -N $URL/v1/channels/news",
  run: async (call) => {
    const name = channelOf(call.request);
    const isPattern = call.query.pattern;
    const names = isPattern
      ? { channels: [], patterns: [name] }
      : { channels: [name], patterns: [] };
    await call.context.messages.add(call, names, {
      opening: ": listening\n\n",
      eventOf: (channel, _pattern, data) =>
        `data: ${JSON.stringify({ channel: jsonBytes(channel), message: jsonBytes(data) })}\n\n`,
      authenticate: () => call.context.logins.requiredUserOf(call.request),
    });
    return call.reply;
  },
});

/** The Pub/Sub endpoints. */
export const channelRoutes: readonly HttpRoute[] = [publish, subscribe];

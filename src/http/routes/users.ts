// The endpoints for users. They run the `ACL` commands and require their permissions, but unlike
// those they can be conditional, and never remove the last administrator.
import * as z from "zod";
import type { ReplyValue } from "../../resp/reply-reader.ts";
import { rulesToApply, USER_PRESETS } from "../../server/core/user-presets.ts";
import { isDisplayedRule } from "../../server/core/users.ts";
import { argOf, base64Schema, bytesSchema, jsonBytes, textOf } from "../json-values.ts";
import { displayUserName, internalUserName } from "../logins.ts";
import { Problem } from "../problem.ts";
import { type HttpCall, type HttpRoute, pathParameter, route } from "../route.ts";
import { type HttpCommand, runConditionally } from "../run-command.ts";

const GUARD =
  "The request fails with 400 if it would leave no enabled user who can log in and run " +
  "`ACL SETUSER`.";

const condition = z.object({
  version: z
    .string()
    .optional()
    .describe("The expected version of the user, or `none` for a new one. Another fails with 412"),
});

function changeUser(
  call: HttpCall<z.output<typeof condition>>,
  ...args: HttpCommand
): Promise<ReplyValue> {
  return runConditionally(call, ["ACL", ...args], (_name, version) => version);
}

const list = route({
  method: "GET",
  path: "/v1/users",
  group: "Users",
  summary: "List users and their ACL rules, without passwords",
  response: z.array(
    z.object({
      name: z.string(),
      rules: z.array(bytesSchema),
      version: z.string().describe("Changes with the user's rules and passwords"),
    }),
  ),
  permissionCheck: ["ACL", "LIST"],
  example: "$URL/v1/users",
  run: ({ context }) =>
    context.server.users.list().map(({ name, rules, version }) => ({
      name: displayUserName(name),
      rules: rules.filter(isDisplayedRule).map((rule) => jsonBytes(Buffer.from(rule, "latin1"))),
      version,
    })),
});

const put = route({
  method: "PUT",
  path: "/v1/users/{name}",
  group: "Users",
  summary: "Create or update a user with ACL SETUSER rules",
  notes:
    "The rules are added to the user's existing rules. To replace those, start with `reset`. The " +
    "status is 201 if the user was created. " +
    GUARD,
  query: condition,
  body: z.object({
    preset: z
      .enum(USER_PRESETS.map(({ name }) => name))
      .optional()
      .describe("Replaces the user's permissions, before the rules are applied"),
    prefix: z.string().optional().describe("The key prefix to which the preset is limited"),
    rules: z.array(z.union([z.string().min(1), base64Schema])),
  }),
  response: "none",
  creates: true,
  example: `-X PUT -d '{"rules": ["on", ">secret", "~cart:*", "+@read"]}' $URL/v1/users/ada`,
  run: async (call) => {
    const name = pathParameter(call.request);
    const isNew = call.context.server.users.find(internalUserName(name)) === undefined;
    const { preset, prefix, rules } = call.body;
    await changeUser(call, "SETUSER", name, ...rulesToApply(preset, prefix), ...rules.map(argOf));
    if (isNew) call.reply.code(201);
  },
});

const remove = route({
  method: "DELETE",
  path: "/v1/users/{name}",
  group: "Users",
  summary: "Delete a user and close that user's connections",
  notes: GUARD,
  query: condition,
  response: "none",
  example: "-X DELETE $URL/v1/users/ada",
  run: async (call) => {
    const deleted = await changeUser(call, "DELUSER", pathParameter(call.request));
    if (textOf(deleted) === "0") throw new Problem("NOT_FOUND", "there is no such user");
  },
});

/** The endpoints for users. */
export const userRoutes: readonly HttpRoute[] = [list, put, remove];

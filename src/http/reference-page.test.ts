// Generates docs/reference/http-api.md from the endpoints and checks that it is up to date. To
// update it, run `npx vitest run src/http/reference-page -u`.
import { expect, test } from "vitest";
import { problemStatuses } from "./problem.ts";
import type { HttpRoute } from "./route.ts";
import { openApi } from "./routes/openapi.ts";
import { allRoutes } from "./routes/all-routes.ts";

const INTRODUCTION = `
Every node serves this API on \`--http-port\`, which defaults to the client port + 2000. Any node
accepts any request. In the examples, \`$URL\` stands for \`http://127.0.0.1:8379\`. The OpenAPI
3.1 description is at \`$URL/openapi.json\`. This page is generated from \`src/http/routes/\`.

**Keys** are percent-encoded in the path and can contain any bytes (\`%FF\`, \`%00\`). A \`/\` must
be encoded only next to \`.\` or \`..\`. HTTP clients remove the segments \`.\` and \`..\` from a
path even if they are encoded, so pass these two keys in the query: \`/v1/keys/?key=..\`. The same
applies to the empty key: \`/v1/keys/?key=\`.

**Binary data in JSON.** In requests and responses, valid UTF-8 is a JSON string, and other bytes
are written as \`{"base64": "..."}\`. A number in a request stands for its decimal text, and is
never rounded. In a response, a number beyond 2^53 is a string. A map is an object, or an array of
pairs if a name is binary or repeated, or if the map is nested and its only name is \`base64\`.

**Invalid input** gets status 400 and has no effect. This includes unknown or repeated parameters
and fields, values of the wrong type, invalid UTF-8 and lone surrogates in JSON, and a body that the
endpoint does not read. It also includes a write with an \`If-Match\`, \`If-None-Match\` or
\`Idempotency-Key\` header that its endpoint does not support.

**Authentication.** Use \`curl -u USER:PASSWORD\`, or a session token from \`POST /v1/login\`. A
node without a password serves only clients on its own host, also behind a proxy that reports
the client's address.

**Retries.** A write with an \`Idempotency-Key\` header is applied only once. The token can be any
text and is scoped to the user. If you send the request again within 15 minutes, to any node, you
get the first response. A different request with the same token fails with 422. This applies to
\`POST /v1/command\`, to \`POST /v1/transaction\`, and to writes of keys, even if their
\`If-Match\` condition no longer holds.

**Errors** have the type \`application/problem+json\` and the same \`code\` as in RESP. After a
503, the request was not executed, and you can retry it. After a 504, it may or may not have been
executed. A 403 for a command contains the \`user\` and, in \`right\`, the missing permission.`;

const LIMITS = `**Limits.** A request can have a body of up to 64 MiB and headers of up to 64 KiB,
and must be sent within 60 seconds. JSON can be nested 32 levels deep. Compressed bodies are
rejected.`;

const UPSTASH = `## Upstash REST protocol

These endpoints serve [Upstash clients](../guides/upstash-clients.md), and are not in the OpenAPI
description. They accept GET, POST and PUT, use database 0, and always require the header
\`Authorization: Bearer TOKEN\`, with a [token](../guides/upstash-clients.md#tokens) that contains a
password.

| Path | Request | Response |
| --- | --- | --- |
| \`/upstash\` | A JSON array, such as \`["SET", "k", 1]\` | \`{"result": ...}\` |
| \`/upstash/COMMAND/ARG/...\` | Percent-encoded arguments | \`{"result": ...}\` |
| \`/upstash/pipeline\` | An array of commands | A \`result\` or \`error\` for each |
| \`/upstash/multi-exec\` | The same, as a transaction | A \`result\` or \`error\` for each |
| \`/upstash/subscribe/CHANNEL/...\` | | Events: \`message,CHANNEL,TEXT\` |
| \`/upstash/psubscribe/PATTERN/...\` | | Events: \`pmessage,PATTERN,CHANNEL,TEXT\` |

An argument in JSON is a string, a number, a boolean or \`{"base64": "..."}\`. If the command is in
the path, a body is the next argument, and the query follows it: \`/upstash/set/k?EX=60\` runs
\`SET k BODY EX 60\`. The other paths accept no query.

Results have the shapes of RESP2. An integer beyond 2^53 is a string, and bytes that are not valid
UTF-8 are \`{"base64": "..."}\`. With \`Upstash-Encoding: base64\`, all strings in results are
encoded instead, except for the status \`OK\` as a whole result.

A failed request returns \`{"error": "CODE message"}\` with the status from the table at the top of
this page, but 400 instead of 409. A command that fails while it runs does not stop a pipeline or
roll back a transaction. The size limits and \`Idempotency-Key\` work as for \`/v1\`.`;

/**
 * Headings that differ from their group. Groups are also OpenAPI tags, from which generated clients
 * derive class names.
 */
const HEADINGS: Readonly<Record<string, string>> = { Messages: "Pub/Sub", Changes: "Change feed" };

function page(): string {
  const statuses = new Map<number, string[]>();
  for (const [code, status] of problemStatuses) {
    statuses.set(status, [...(statuses.get(status) ?? []), `\`${code}\``]);
  }
  const rows = [...statuses].map(([status, codes]) => `| ${status} | ${codes.join(", ")} |`);
  const table = [
    "| Status | Error codes |",
    "| --- | --- |",
    "| 400 | `ERR` and all others |",
    ...rows,
  ];
  const groups = [...new Set(allRoutes.map(({ group }) => group))];
  const parts = groups.map((group) => {
    const own = allRoutes.filter((route) => route.group === group);
    return `## ${HEADINGS[group] ?? group}\n\n${own.map(entry).join("\n\n")}`;
  });
  const all = ["# HTTP API", INTRODUCTION.trim(), table.join("\n"), LIMITS, ...parts, UPSTASH];
  return `${all.join("\n\n")}\n`;
}

function entry(route: HttpRoute): string {
  const { method, path, summary, notes, example, isOpen } = route;
  const parts = [
    `### ${method} ${path}`,
    `${summary}.${isOpen === true ? " No authentication is required." : ""}`,
  ];
  if (notes !== undefined) parts.push(notes);
  parts.push(`\`\`\`sh\ncurl ${example}\n\`\`\``);
  const query = parametersOf(route);
  if (query.length > 0) parts.push(query.join("\n"));
  return parts.join("\n\n");
}

interface Parameter {
  readonly name: string;
  readonly in: string;
  readonly required?: boolean;
  readonly schema: {
    enum?: string[];
    default?: string | number;
    description?: string;
    type?: string;
  };
}

function parametersOf(route: HttpRoute): string[] {
  const { paths } = openApi([route], "") as {
    paths: Record<string, Record<string, { parameters: Parameter[] }>>;
  };
  const { parameters } = paths[route.path]![route.method.toLowerCase()]!;
  return parameters
    .filter((each) => each.in === "query")
    .map(({ name, required, schema }) => {
      const values = schema.enum?.map((value) => `\`${value}\``).join(", ") ?? schema.type ?? "";
      const { default: given = "" } = schema;
      const standard = given === "" ? "" : ` (default: \`${given}\`)`;
      const words = schema.description === undefined ? "" : `. ${schema.description}.`;
      return `- \`${name}\`: ${values}${required === true ? " (required)" : standard}${words}`;
    });
}

test("the reference page of the HTTP API is up to date", async () => {
  const text = page();
  expect(text).toContain("GET /v1/keys/{key}");
  expect(text).not.toContain("/v1/cluster/copies");
  await expect(text).toMatchFileSnapshot("../../docs/reference/http-api.md");
});

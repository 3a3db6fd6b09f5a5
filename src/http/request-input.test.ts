// Sends every endpoint input that it does not understand. The cases come from the OpenAPI document,
// so a new endpoint is tested without a change here.
import { request } from "node:http";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import * as z from "zod";
import { type HttpRoute, route, writeHeaders } from "./route.ts";
import { allRoutes } from "./routes/all-routes.ts";
import { openApi } from "./routes/openapi.ts";
import { HttpTester } from "./testing/http-tester.ts";
import { validate } from "./validation.ts";

interface Operation {
  parameters: { name: string; in: string; schema: { type?: string } }[];
  requestBody?: unknown;
}

const { paths } = openApi(allRoutes, "") as { paths: Record<string, Record<string, Operation>> };
let http: HttpTester;
beforeAll(async () => {
  http = await HttpTester.start();
});
afterAll(() => http.close());

/** Resolves with the status and the body. Unlike `fetch`, it can send a body with GET. */
function send(method: string, path: string, body = "", extra: object = {}): Promise<string> {
  const headers = { "content-length": Buffer.byteLength(body), ...extra };
  const sent = new Promise<string>((resolve, reject) => {
    request({ host: "127.0.0.1", port: http.port, method, path, headers }, (response) => {
      resolve(text(response).then((all) => `${response.statusCode} ${all.replaceAll('\\"', "'")}`));
    })
      .on("error", reject)
      .end(body);
  });
  return http.runUntil(sent);
}

/** Returns a copy of a JSON value for each object in it, in which that object has another field. */
function withField(value: unknown, name: string): unknown[] {
  if (typeof value !== "object" || value === null) return [];
  const nested = Object.entries(value).flatMap(([key, part]) =>
    withField(part, name).map((copy) => Object.assign(structuredClone(value), { [key]: copy })),
  );
  return Array.isArray(value) ? nested : [{ ...value, [name]: 1 }, ...nested];
}

describe.each(allRoutes)("$method $path", ({ method, path, example, body, headers = [] }) => {
  const url = path.replace(/\{\w+\}/, "1");
  const query = /\?([^"]*)/.exec(example)?.[1] ?? "";
  const json = /-d '([^']*)'/.exec(example)?.[1] ?? "";
  const operation = paths[path]![method.toLowerCase()]!;

  test("rejects unknown, repeated and malformed parameters", async () => {
    for (const name of ["unheardOf", "__proto__"])
      expect(await send(method, `${url}?${name}=1`, json)).toMatch(/^400 .*unknown parameter/);
    for (const { name, schema } of operation.parameters.filter((each) => each.in === "query")) {
      expect(await send(method, `${url}?${name}x=1`, json)).toContain(`Did you mean '${name}'?`);
      expect(await send(method, `${url}?${name}=1&${name}=1`, json)).toMatch(/^400 .*twice/);
      const others = query.split("&").filter((each) => !each.startsWith(`${name}=`));
      for (const value of /integer|number/.test(schema.type ?? "") ? ["", "0x1", "+1"] : []) {
        const response = await send(method, `${url}?${others.join("&")}&${name}=${value}`, json);
        expect(response).toMatch(new RegExp(`^400 .*query.${name}: .*expected number`));
      }
    }
  });

  test("rejects unknown fields, an unused body and unsupported preconditions", async () => {
    const target = `${url}?${query}`;
    for (const unused of body === undefined ? ["{}", "x"] : [])
      expect(await send(method, target, unused)).toMatch(/^400 .*body/);
    const sample: unknown = typeof body === "object" ? JSON.parse(json) : null;
    for (const name of ["unheardOf", "__proto__"]) {
      for (const changed of withField(sample, name)) {
        const response = await send(method, target, JSON.stringify(changed));
        expect(response).toMatch(new RegExp(`^400 .*unknown.*${name}`, "i"));
      }
    }
    for (const name of writeHeaders.filter((each) => method !== "GET" && !headers.includes(each)))
      expect(await send(method, target, json, { [name]: "*" })).toContain(`the ${name} header`);
  });
});

test("a misspelled field gets a suggestion, at any level", async () => {
  const transaction = (body: object): Promise<string> =>
    send("POST", "/v1/transaction", JSON.stringify({ commands: [["DEL", "a"]], ...body }));
  expect(await transaction({ iff: [] })).toContain("body: unknown field 'iff'. Did you mean 'if'?");
  expect(await transaction({ if: [{ key: "a", verison: null }] })).toContain(
    "body.if.0: unknown field 'verison'. Did you mean 'version'?",
  );
  expect(await transaction({ atomic: "yes" })).toMatch(/^400 .*body.atomic/);
});

test("a new endpoint rejects unknown fields without asking for it, and OpenAPI says so", () => {
  const inner = z.object({ a: z.number() });
  const added: HttpRoute = route({
    ...allRoutes[0]!,
    body: z.object({
      list: z.array(inner.nullable()).default([]),
      either: z.union([z.string(), inner]),
      named: z.record(z.string(), z.tuple([inner])).optional(),
    }),
  });
  const schema = added.body as z.ZodType;
  const valid = { list: [{ a: 1 }], either: { a: 1 }, named: { b: [{ a: 1 }] } };
  expect(validate(schema, valid, "body")).toEqual(valid);
  for (const changed of withField(valid, "c"))
    expect(() => validate(schema, changed, "body")).toThrow(/^body/);
  const described = JSON.stringify(z.toJSONSchema(schema, { io: "input" }));
  expect(described.match(/"additionalProperties":false/g)).toHaveLength(4);
});

test.each([
  ["GET", "/v1/keys?prefix=a&match=b", "", {}, "cannot be combined"],
  ["GET", "/v1/keys?prefix=%FF", "", {}, "not valid UTF-8"],
  ["DELETE", "/v1/keys/a?key=b", "", {}, "not in both"],
  ["PUT", "/v1/keys/a", "1", { "if-none-match": "1.0" }, "in double quotes"],
  ["PUT", "/v1/keys/a", "1", { "kvorum-ttl": "50" }, "the Kvorum-Ttl header"],
  ["PUT", "/v1/keys/a", "1", { "content-range": "bytes 0-0/9" }, "the Content-Range header"],
  ["POST", "/v1/transaction", '{"commands": [["GET", "a"]]}', { consistency: "all" }, "one of"],
  ["POST", "/v1/command", '{"command": ["KV.CONSISTENCY", "QUORUM"]}', {}, "not supported"],
  ["POST", "/v1/cluster/shards/spread", "", {}, "query.count"],
])("%s %s rejects input that would have no effect", async (method, path, body, headers, detail) => {
  expect(await send(method, path, body, headers)).toMatch(new RegExp(`^400 .*${detail}`));
});

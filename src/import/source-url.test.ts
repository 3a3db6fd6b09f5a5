// Tests the parsing of an import's source URL.
import { expect, test } from "vitest";
import { parseSource } from "./source-url.ts";

test("parses a URL in which everything but the host is optional", () => {
  expect(parseSource("redis://localhost")).toEqual({
    host: "localhost",
    port: 6379,
    user: "",
    password: "",
    isEncrypted: false,
    database: null,
  });
  expect(parseSource("rediss://ann:p%40ss%25@[::1]:7000/3")).toEqual({
    host: "::1",
    port: 7000,
    user: "ann",
    password: "p@ss%",
    isEncrypted: true,
    database: 3,
  });
  expect(parseSource("redis://:secret@10.0.0.1/")).toMatchObject({ user: "", password: "secret" });
});

test.each(["", "localhost", "http://localhost", "redis://", "redis://h:0", "redis://h:70000"])(
  "rejects the invalid URL %j",
  (url) => {
    expect(() => parseSource(url)).toThrow("URL: use redis://USER:PASSWORD@HOST:PORT/DATABASE");
  },
);

test("does not include the password in an error", () => {
  expect(() => parseSource("redis://ann:secret%@host")).not.toThrow("secret");
  expect(() => parseSource("redis://ann:secret%@host")).toThrow("%25");
});

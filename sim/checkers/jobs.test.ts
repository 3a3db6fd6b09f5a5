import { expect, test } from "vitest";
import { type JobHistory, checkJobs } from "./jobs.ts";

const good = (): JobHistory => ({
  added: [
    { job: "a", id: "1" },
    { job: "b", id: "2" },
  ],
  delivered: [{ id: "1", invokedAt: 5, at: 10 }],
  acknowledged: [{ id: "1", at: 20 }],
  notBefore: new Map([["a", 10]]),
  stored: new Map([["1", "a"]]),
  dead: [{ job: "b", id: "2" }],
});

test.each<[string[], (history: JobHistory) => unknown]>([
  [[], () => {}],
  [["lost job"], ({ dead }) => dead.pop()],
  [["duplicate dead letter"], ({ dead }) => dead.push(dead[0]!)],
  [["stored twice"], ({ dead }) => dead.push({ job: "a", id: "3" })],
  [
    ["delivered after completion"],
    ({ delivered }) => delivered.push({ id: "1", invokedAt: 21, at: 22 }),
  ],
  [["delivered early"], ({ notBefore }) => notBefore.set("a", 11)],
  [["neither completed nor a dead letter"], ({ acknowledged }) => acknowledged.pop()],
])("reports %j", (rules, mutate) => {
  const history = good();
  mutate(history);
  expect(checkJobs(history).findings.map(({ rule }) => rule)).toEqual(rules);
});

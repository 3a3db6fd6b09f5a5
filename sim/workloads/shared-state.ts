// Changes the cluster's users, functions and settings on any node. An acknowledged change must
// persist, and no node may run the replaced code of a function.
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { ReplyValue } from "../../src/resp/reply-reader.ts";
import type { InvariantName } from "../invariants/names.ts";
import { type Finding, type CheckResult, tookEffect } from "../checkers/history.ts";
import { type WorkloadClient, outcomeOf, plainReply } from "./client.ts";
import type { Workload } from "./workload.ts";

const USERS = 4;
const SETTINGS = ["lfu-log-factor", "lfu-decay-time"] as const;
/** The value that stands for a user that does not exist. */
const DELETED = "gone";
/** The fraction of changes to a user that delete the user. */
const DELETE_CHANCE = 0.3;
/** The fraction of the steps for a function that call it instead of replacing it. */
const CALL_CHANCE = 0.7;

type CommandArgs = readonly string[];

/** A user, function or setting. Only one client uses it at a time, so that its state is known. */
interface Subject {
  readonly read: CommandArgs;
  /** Extracts the value from the reply to `read`. */
  parse(reply: ReplyValue): string;
  /** Generates a value, and the command that sets it. */
  generateChange(random: SimRandom): { readonly value: string; readonly change: CommandArgs };
  /** The last acknowledged value, or null before the first change. */
  value: string | null;
  isBusy: boolean;
}

/** Reads each change back immediately, and again after the faults end. */
export class SharedStateWorkload implements Workload {
  readonly name = "users and settings";
  readonly rule: InvariantName = "changes of users and settings persist";
  /**
   * The subjects whose state is known. An indeterminate change may take effect at any time, so it
   * removes its subject from this list.
   */
  #subjects: Subject[];
  readonly #findings: Finding[] = [];
  #checked = 0;
  #users = 0;
  #functions = 0;

  constructor() {
    this.#subjects = [
      ...SETTINGS.map(settingNamed),
      ...Array.from({ length: USERS }, () => this.#newUser()),
      this.#newFunction(),
      this.#newFunction(),
    ];
  }

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    const free = this.#subjects.filter(({ isBusy }) => !isBusy);
    if (free.length === 0) return 0;
    const subject = free[random.between(0, free.length - 1)]!;
    subject.isBusy = true;
    if (subject.read[0] === "FCALL" && subject.value !== null && random.chance(CALL_CHANCE)) {
      const { replies: called } = await client.send(subject.read);
      this.#checkValue(subject, called?.[0], "on another connection");
      subject.isBusy = false;
      return 1;
    }
    const { value, change } = subject.generateChange(random);
    const { replies } = await client.send(change);
    const outcome = outcomeOf(replies?.[0]);
    if (outcome === "unknown") this.#replace(subject);
    if (tookEffect(outcome)) {
      subject.value = value;
      // An acknowledged change must be visible on the node that acknowledged it.
      const { replies: seen } = await client.send(subject.read);
      this.#checkValue(subject, seen?.[0], "at once");
    }
    if (outcome !== "ok") client.disconnect();
    subject.isBusy = false;
    return 2;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    // A node that has made a change has also applied all earlier changes.
    const barrier = ["ACL", "SETUSER", "barrier"];
    this.#subjects = this.#subjects.filter(({ value }) => value !== null);
    const reads = this.#subjects.map(({ read }) => read);
    const { replies } = await client.sendUntilOk(barrier, ...reads);
    for (const [at, subject] of this.#subjects.entries()) {
      this.#checkValue(subject, replies![at + 1], "in the end");
    }
  }

  check(): CheckResult[] {
    return [{ checkedCount: this.#checked, findings: this.#findings, undecided: [] }];
  }

  #checkValue(subject: Subject, reply: ReplyValue | undefined, when: string): void {
    if (subject.value === null || reply === undefined || outcomeOf(reply) !== "ok") return;
    this.#checked++;
    const shown = subject.parse(reply);
    if (shown === subject.value) return;
    const text = `${subject.read.join(" ")}: ${subject.value} was acknowledged, ${shown} ${when}`;
    this.#findings.push({ rule: "acknowledged change lost", text });
  }

  /**
   * Retires a subject after an indeterminate change. A user or function is replaced with a fresh
   * one, but a setting is not replaced.
   */
  #replace(subject: Subject): void {
    this.#subjects = this.#subjects.filter((one) => one !== subject);
    if (subject.read[0] === "ACL") this.#subjects.push(this.#newUser());
    if (subject.read[0] === "FCALL") this.#subjects.push(this.#newFunction());
  }

  #newFunction(): Subject {
    const name = `shared${++this.#functions}`;
    let changes = 0;
    return {
      read: ["FCALL", name, "0"],
      parse: (reply) => String(plainReply(reply)),
      generateChange: () => {
        const value = `${++changes}`;
        const code = `redis.register_function('${name}', function() return '${value}' end)`;
        return { value, change: ["FUNCTION", "LOAD", "REPLACE", `#!lua name=${name}\n${code}`] };
      },
      value: null,
      isBusy: false,
    };
  }

  #newUser(): Subject {
    const name = `user${++this.#users}`;
    let changes = 0;
    return {
      read: ["ACL", "GETUSER", name],
      parse: (reply) => (reply.kind === "array" ? keysOf(reply.items) : DELETED),
      generateChange: (random) => {
        if (random.chance(DELETE_CHANCE))
          return { value: DELETED, change: ["ACL", "DELUSER", name] };
        const value = `~${++changes}`;
        return { value, change: ["ACL", "SETUSER", name, "on", "resetkeys", value] };
      },
      value: null,
      isBusy: false,
    };
  }
}

/** Returns the key patterns in a reply to ACL GETUSER. */
function keysOf(items: readonly ReplyValue[]): string {
  const index = items.findIndex((item) => item.kind === "bulk" && plainReply(item) === "keys");
  return String(plainReply(items[index + 1]!));
}

function settingNamed(name: string): Subject {
  return {
    read: ["CONFIG", "GET", name],
    parse: (reply) => (reply.kind === "array" ? String(plainReply(reply.items[1]!)) : "no array"),
    generateChange: (random) => {
      const value = `${random.between(1, 100)}`;
      return { value, change: ["CONFIG", "SET", name, value] };
    },
    value: null,
    isBusy: false,
  };
}

// A fake script host that implements the few commands that tests call.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { ScriptHost } from "../script-engine.ts";

/** A host that stores only string values. */
export class FakeScriptHost implements ScriptHost {
  readonly strings: Map<string, string> = new Map();
  readonly logged: string[] = [];
  /** The number of interruption checks after which the script is aborted. */
  checksLeft: number = Infinity;

  call(args: Args, reply: ReplyWriter): void {
    const [name = "", ...texts] = Array.from({ length: args.count }, (_, at) => args.text(at));
    const [key = "", value = ""] = texts;
    const counts: Record<string, number> = { get: 1, echo: 1, set: 2, ping: 0, hgetall: 1 };
    const count = counts[name.toLowerCase()];
    if (count === undefined) {
      reply.error("ERR Unknown Redis command called from script");
      return;
    }
    if (count !== texts.length) {
      reply.error("ERR Wrong number of args calling Redis command from script");
      return;
    }
    switch (name.toLowerCase()) {
      case "get":
        this.#writeBulk(this.strings.get(key), reply);
        return;
      case "set":
        this.strings.set(key, value);
        reply.ok();
        return;
      case "echo":
        this.#writeBulk(key, reply);
        return;
      case "hgetall":
        reply.map(0);
        return;
      default:
        reply.simple("PONG");
    }
  }

  #writeBulk(text: string | undefined, reply: ReplyWriter): void {
    if (text === undefined) {
      reply.nil();
      return;
    }
    const bytes = Buffer.from(text, "latin1");
    reply.bulk(bytes, new DataView(bytes.buffer, bytes.byteOffset), 0, bytes.length);
  }

  seed(): number {
    return 0;
  }

  mayRun(): boolean {
    return true;
  }

  log(logLevel: number, text: string): void {
    this.logged.push(`${logLevel} ${text}`);
  }

  interruption(): string | null {
    return this.checksLeft-- > 0 ? null : "ERR out of patience";
  }

  clock(): number {
    return 1.5;
  }
}

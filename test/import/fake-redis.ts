// A fake Redis server that has strings and empty streams, and fails on demand. It supports only the
// commands that an import sends.
import { once } from "node:events";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { bulk } from "../../src/resp/testing/encoding.ts";
import { ReplyReader } from "../support/reply.ts";

/** The data and behavior of a {@link FakeRedis}. */
export interface FakeOptions {
  /** The key names in each database. */
  readonly keys: ReadonlyMap<number, readonly string[]>;
  /** The reply to TYPE for selected keys. All other keys are strings. */
  readonly types?: Readonly<Record<string, string>>;
  /** The number of producers of selected streams. */
  readonly producers?: Readonly<Record<string, number>>;
  /** Drops the connection at these command numbers, counted from 1 across all connections. */
  readonly dropsAt?: ReadonlySet<number>;
  readonly password?: string;
}

/** The fake server. The value of each string is its key name. */
export class FakeRedis {
  readonly #server: Server;
  readonly #options: FakeOptions;
  #commands = 0;

  private constructor(options: FakeOptions) {
    this.#options = options;
    this.#server = createServer((socket) => this.#serve(socket));
  }

  /** Listens on a free port. */
  static async start(options: FakeOptions): Promise<FakeRedis> {
    const fake = new FakeRedis(options);
    fake.#server.listen(0, "127.0.0.1");
    await once(fake.#server, "listening");
    return fake;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  close(): void {
    this.#server.close();
  }

  #serve(socket: Socket): void {
    let bytes = Buffer.alloc(0);
    let database = 0;
    // Clients may disconnect abruptly.
    socket.on("error", () => socket.destroy());
    socket.on("data", (more: Buffer) => {
      const reader = new ReplyReader(Buffer.concat([bytes, more]));
      for (let command = reader.next(); command !== null; command = reader.next()) {
        if (this.#options.dropsAt?.has(++this.#commands) === true) {
          socket.destroy();
          return;
        }
        const [name = "", ...args] = command.items.map(({ text }) => text);
        if (name === "SELECT") database = Number(args[0]);
        socket.write(this.#replyTo(name, args, this.#options.keys.get(database) ?? []), "latin1");
      }
      bytes = Buffer.concat([bytes, more]).subarray(reader.at);
    });
  }

  #replyTo(
    name: string,
    [key = "", second = ""]: readonly string[],
    keys: readonly string[],
  ): string {
    const hasKey = keys.includes(key);
    switch (name) {
      case "AUTH":
        return key === this.#options.password ? "+OK\r\n" : "-WRONGPASS invalid password\r\n";
      case "SELECT":
        return "+OK\r\n";
      case "INFO":
        return bulk(this.#info());
      case "SCAN": {
        // Return the keys in two pages.
        const half = Math.ceil(keys.length / 2);
        const [next, page] = key === "0" ? ["1", keys.slice(0, half)] : ["0", keys.slice(half)];
        return `*2\r\n${bulk(next)}*${page.length}\r\n${page.map(bulk).join("")}`;
      }
      case "TYPE":
        return `+${hasKey ? (this.#options.types?.[key] ?? "string") : "none"}\r\n`;
      case "EXISTS":
        return `:${Number(hasKey)}\r\n`;
      case "PEXPIRETIME":
        return hasKey ? ":-1\r\n" : ":-2\r\n";
      case "STRLEN":
        return `:${key.length}\r\n`;
      case "GETRANGE":
        return bulk(key.slice(Number(second)));
      case "XLEN":
        return ":0\r\n";
      case "XRANGE":
        return "*0\r\n";
      case "XINFO":
        return key === "STREAM" ? this.#streamInfo(second) : "*0\r\n";
      default:
        return `-ERR unknown command '${name}', with args beginning with: \r\n`;
    }
  }

  #streamInfo(key: string): string {
    const last = bulk("last-generated-id") + bulk("5-1");
    const producers = this.#options.producers?.[key];
    if (producers === undefined) return `*2\r\n${last}`;
    return `*4\r\n${last}${bulk("pids-tracked")}:${producers}\r\n`;
  }

  #info(): string {
    const lines = [...this.#options.keys].map(([database, keys]) => {
      return `db${database}:keys=${keys.length},expires=0,avg_ttl=0`;
    });
    return ["# Server", "redis_version:6.0.16", "# Keyspace", ...lines, ""].join("\r\n");
  }
}

// The state that `kvorum cli` keeps between commands: the connection, and the login, database and
// protocol that are restored after a reconnect.
import { errorCodeOf } from "../../resp/error-replies.ts";
import { DbError } from "../../base/errors.ts";
import { type ReplyValue, textOf } from "../../resp/reply-reader.ts";
import { type ClientAddress, RespClient } from "../../client/resp-client.ts";

/** The server address and the initial state of a session. */
export interface SessionOptions extends ClientAddress {
  readonly database: number;
  /** The RESP version, 2 or 3. */
  readonly protocol: number;
}

/** A session with one server. It reconnects on demand. */
export class CliSession {
  readonly options: SessionOptions;
  #client: RespClient | null = null;
  #database: number;
  #protocol: number;
  #inTransaction = false;
  /** The last AUTH command that the user typed and the server accepted. */
  #login: readonly (string | Uint8Array)[] | null = null;

  constructor(options: SessionOptions) {
    this.options = options;
    this.#database = options.database;
    this.#protocol = options.protocol;
  }

  /** The prompt, such as `127.0.0.1:6379[2](TX)> ` or `not connected> `. */
  get prompt(): string {
    if (this.#client?.open !== true) return "not connected> ";
    const { host, port } = this.options;
    const name = host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
    const database = this.#database === 0 ? "" : `[${this.#database}]`;
    return `${name}${database}${this.#inTransaction ? "(TX)" : ""}> `;
  }

  /** Returns the open connection, or reconnects. @throws DbError if connecting fails. */
  async connect(): Promise<RespClient> {
    if (this.#client?.open === true) return this.#client;
    this.#inTransaction = false;
    const client = await RespClient.connect(this.options, 0);
    this.#client = client;
    if (this.#login !== null) await this.#logInAgain(client, this.#login);
    if (this.#protocol === 3) await this.#require(client, "HELLO", "3");
    if (this.#database !== 0) await this.#require(client, "SELECT", String(this.#database));
    return client;
  }

  /**
   * Runs a command. If the connection broke since the last command, it reconnects first.
   *
   * @throws DbError `DISCONNECTED` for the rest of a transaction whose connection broke.
   */
  async run(args: readonly Buffer[]): Promise<ReplyValue> {
    if (this.#inTransaction && this.#client?.open !== true) {
      this.#inTransaction = !/^(exec|discard)$/i.test(String(args[0]));
      const advice = this.#inTransaction ? ": type DISCARD, and start it again" : "";
      throw new DbError("DISCONNECTED", `the transaction was lost with its connection${advice}`);
    }
    const client = await this.connect();
    const reply = await client.send(args);
    if (reply.kind !== "error") this.#trackState(args, reply);
    return reply;
  }

  get everConnected(): boolean {
    return this.#client !== null;
  }

  close(): void {
    this.#client?.close();
  }

  /** Fails the command, which would run as another user. Invalid credentials are then forgotten. */
  async #logInAgain(client: RespClient, login: readonly (string | Uint8Array)[]): Promise<void> {
    const reply = await client.send(login);
    if (reply.kind !== "error") return;
    if (errorCodeOf(reply.text) !== "LOADING") this.#login = null;
    client.close();
    throw new DbError("LOGIN_FAILED", reply.text);
  }

  async #require(client: RespClient, ...args: readonly string[]): Promise<void> {
    const reply = await client.call(...args);
    if (reply.kind !== "error") return;
    client.close();
    throw new DbError("LOGIN_FAILED", textOf(reply));
  }

  /** Tracks the connection state that a command changes, for the prompt and the next connection. */
  #trackState(args: readonly Uint8Array[], reply: ReplyValue): void {
    const [name, first] = args.map((word) => Buffer.from(word).toString("latin1"));
    if (this.#inTransaction && textOf(reply) === "QUEUED") return;
    switch ((name ?? "").toLowerCase()) {
      case "select":
        this.#database = Number(first);
        break;
      case "hello":
        if (first === "2" || first === "3") this.#protocol = Number(first);
        break;
      case "auth":
        this.#login = args;
        break;
      case "multi":
        this.#inTransaction = true;
        break;
      case "exec":
      case "discard":
        this.#inTransaction = false;
        break;
      case "reset":
        this.#inTransaction = false;
        this.#database = 0;
        this.#protocol = 2;
        break;
      default:
    }
  }
}

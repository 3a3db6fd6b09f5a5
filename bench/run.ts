// What scenarios share: the options, the products, and servers that stay warm between scenarios.
import type { Options } from "./options.ts";
import type { Samples } from "./report/results.ts";
import { Children } from "./servers/children.ts";
import type { Contender, Deployment, Product, Setup } from "./servers/server.ts";

const SMOKE_DIVISOR = 50;

/** One named measurement. */
export interface Scenario {
  readonly name: string;
  readonly title: string;
  measure(run: Run): Promise<Samples>;
}

/** A deployment that is ready, under the name that its results have. */
export interface Server extends Deployment {
  readonly name: string;
  /** The port of the node that was the leader at the start. */
  readonly port: number;
}

/** Servers and their data. Consecutive scenarios with the same fixture use the same processes. */
export interface Fixture extends Setup {
  /** Named changes of the setup. Each gets its own server of each build of Kvorum. */
  readonly variants?: Readonly<Record<string, Partial<Setup>>>;
  /** Overrides the number of lone writes that warm a new Kvorum server. */
  readonly warmUpRounds?: number;
  readonly load?: (server: Server, run: Run) => Promise<unknown>;
}

export class Run {
  readonly options: Options;
  readonly #contenders: readonly Contender[];
  readonly #servers = new Map<Contender, Promise<Server>[]>();
  #fixture: Fixture | null = null;
  #children: Children | null = null;

  constructor(options: Options, contenders: readonly Contender[]) {
    this.options = options;
    this.#contenders = contenders;
  }

  get children(): Children {
    return (this.#children ??= new Children(this.options.directory));
  }

  /** Returns a size or a duration, which `--smoke` reduces. */
  scaled(amount: number): number {
    return this.options.isSmoke ? Math.ceil(amount / SMOKE_DIVISOR) : amount;
  }

  /** Returns the number of rounds, unless the command line gives another. */
  rounds(count: number): number {
    return this.options.rounds ?? (this.options.isSmoke ? 1 : count);
  }

  /** Returns those of `peers` that take part, the baselines, and last the current build. */
  contenders(peers: readonly Product[] = []): Contender[] {
    return this.#contenders.filter(
      ({ product }) => product === "kvorum" || peers.includes(product),
    );
  }

  /** Returns a fixture's servers. Those of any other fixture are stopped first. */
  async servers(fixture: Fixture, peers?: readonly Product[]): Promise<Server[]> {
    if (fixture !== this.#fixture) await this.stopAll();
    this.#fixture = fixture;
    const starting = this.contenders(peers).flatMap((contender) => {
      const variants = (contender.product === "kvorum" ? fixture.variants : null) ?? { "": {} };
      const servers =
        this.#servers.get(contender) ??
        Object.entries(variants).map(([label, setup]) => {
          const name = label === "" ? contender.name : `${contender.name}, ${label}`;
          return this.start({ ...contender, name }, { ...fixture, ...setup });
        });
      this.#servers.set(contender, servers);
      return servers;
    });
    return allFinished(starting);
  }

  /** Starts and loads a server that no other scenario uses. */
  async start(contender: Contender, fixture: Fixture): Promise<Server> {
    const { name } = contender;
    const deployment = await contender.start(this.children, fixture);
    const server = { ...deployment, name, port: await deployment.leaderPort() };
    await fixture.load?.(server, this);
    return server;
  }

  /** Kills all processes and removes their data. */
  async stopAll(): Promise<void> {
    await this.#children?.close();
    this.#children = null;
    this.#fixture = null;
    this.#servers.clear();
  }
}

/** Like `Promise.all`, but leaves no work running into the next scenario if a part fails. */
export async function allFinished<T>(work: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(work);
  return Promise.all(work);
}

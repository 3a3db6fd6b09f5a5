// The server's periodic work. Once a second, it measures traffic, closes idle connections and calls
// the `onSecond` hooks of features.
import { LatencyHistogram } from "../../telemetry/latency-histogram.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import { Evidence } from "../report/health/evidence.ts";
import { ClientTraffic } from "./client-traffic.ts";
import type { RespServer } from "./resp-server.ts";
import { StalledSessions } from "./stalled-sessions.ts";

const PERIOD_MS = 1_000;

/** Rates over about the last second. */
export interface TrafficRates {
  commandsPerSecond: number;
  inputBytesPerSecond: number;
  outputBytesPerSecond: number;
  /**
   * Event loop iterations per second, and the average busy time of one iteration in microseconds.
   */
  iterationsPerSecond: number;
  usecPerIteration: number;
}

/** Returns the cumulative counters from which the rates are computed. */
function trafficCountersOf(server: RespServer) {
  const { inputBytes, outputBytes } = server.stats;
  const { loopTurns, loopBusyMs } = server.node.process();
  const [atMs, commands] = [server.clock.monotonicMs(), server.commandsProcessed()];
  return { atMs, commands, inputBytes, outputBytes, loopTurns, loopBusyMs };
}

type TrafficCounters = ReturnType<typeof trafficCountersOf>;

/** The periodic work of one server. */
export class ServerCron {
  readonly rates: TrafficRates = {
    commandsPerSecond: 0,
    inputBytesPerSecond: 0,
    outputBytesPerSecond: 0,
    iterationsPerSecond: 0,
    usecPerIteration: 0,
  };
  /** The longest stall of the event loop in each second. */
  readonly stalls: LatencyHistogram = new LatencyHistogram();
  readonly evidence: Evidence;
  readonly traffic: ClientTraffic = new ClientTraffic();
  readonly stalledSessions: StalledSessions = new StalledSessions();
  #timer: Timer | null = null;

  constructor(clock: Clock) {
    this.evidence = new Evidence(clock);
  }

  /** Starts the timer, unless it is already running. */
  start(server: RespServer): void {
    if (this.#timer !== null) return;
    this.#scheduleTick(server, trafficCountersOf(server));
  }

  /** Stops the timer. {@link start} restarts it. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = null;
  }

  #scheduleTick(server: RespServer, before: TrafficCounters): void {
    this.#timer = server.scheduler.after(PERIOD_MS, () => {
      const now = trafficCountersOf(server);
      this.#scheduleTick(server, now);
      this.#measure(before, now);
      this.traffic.endInterval(server, Math.round(now.atMs - before.atMs));
      const { node, parts, systemData, level } = server;
      const stalls = node.takeStalls();
      this.stalls.record(stalls.loopMs * 1000);
      this.#closeIdle(server);
      this.stalledSessions.check(server);
      systemData.refresh();
      // The level is otherwise checked only when entries are applied, but the last member may have
      // been upgraded while the cluster is idle.
      level.maybeRaise();
      for (const part of parts.all) part.onSecond?.(stalls);
    });
  }

  #measure(before: TrafficCounters, now: TrafficCounters): void {
    const increaseOf = (name: keyof TrafficCounters): number =>
      Math.max(0, now[name] - before[name]);
    const seconds = Math.max(1, increaseOf("atMs")) / 1000;
    const { rates } = this;
    rates.commandsPerSecond = Math.round(increaseOf("commands") / seconds);
    rates.inputBytesPerSecond = Math.round(increaseOf("inputBytes") / seconds);
    rates.outputBytesPerSecond = Math.round(increaseOf("outputBytes") / seconds);
    rates.iterationsPerSecond = Math.round(increaseOf("loopTurns") / seconds);
    rates.usecPerIteration = Math.round(
      (increaseOf("loopBusyMs") * 1000) / Math.max(1, increaseOf("loopTurns")),
    );
  }

  #closeIdle(server: RespServer): void {
    const { idleMsMax } = server.options;
    if (idleMsMax === 0) return;
    const since = server.clock.monotonicMs() - idleMsMax;
    for (const session of [...server.sessions.values()]) {
      const { lastInteractionMs, receivesPushes } = session.state;
      if (session.openOperations > 0 || receivesPushes || lastInteractionMs > since) continue;
      session.closeFor("idle");
    }
  }
}

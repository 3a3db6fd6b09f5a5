// The network fabric of a simulation: the links between hosts with their delays and faults, and all
// listeners and open connections.
import type { Listener } from "../network.ts";
import type { SimEndpoint } from "./sim-connection.ts";
import { systemError } from "./sim-directory-tree.ts";
import { SimLink, type LinkDelay, type LinkFaults } from "./sim-link.ts";
import type { SimListener } from "./sim-network.ts";
import { SimRandom } from "./sim-random.ts";
import type { SimWorld } from "./sim-world.ts";

/** A link counts as blocked if transmitting its queued packets takes longer than this. */
const BLOCKED_BACKLOG_MS = 50;
const SPIKE_MS: LinkDelay = { min: 10, max: 500 };
/** Mixed into the seed, so that faults and delays use different random sequences. */
const FAULT_SALT = 0x6e657421;

/**
 * The network between all hosts. Tests can inject faults at any time.
 *
 * Connections behave like TCP streams. Whatever happens to a link, bytes arrive exactly once and in
 * order, or the connection is reset.
 */
export class SimFabric {
  readonly world: SimWorld;
  readonly random: SimRandom;
  /** A separate generator for faults, so that using it does not change any delay. */
  readonly faultRandom: SimRandom;
  /** The default delay, for links that do not override it. */
  delayMs: LinkDelay = { min: 0.05, max: 1 };
  /** The probability that the bytes of one write are delivered in several chunks. */
  splitChance = 0.2;
  /** The default faults, for links that do not override them. Null if there are none. */
  faults: LinkFaults | null = null;
  readonly #links = new Map<string, Map<string, SimLink>>();
  readonly #asleep = new Set<string>();
  readonly #listeners = new Map<string, SimListener>();
  readonly #endpoints = new Set<SimEndpoint>();
  #nextPort = 40_000;

  constructor(world: SimWorld, random: SimRandom) {
    this.world = world;
    this.random = random;
    this.faultRandom = new SimRandom(world.seed ^ FAULT_SALT);
  }

  /** Returns the directed link from one host to another, creating it on first use. */
  link(from: string, to: string): SimLink {
    let outgoing = this.#links.get(from);
    if (outgoing === undefined) {
      outgoing = new Map();
      this.#links.set(from, outgoing);
    }
    let link = outgoing.get(to);
    if (link === undefined) {
      link = new SimLink(from, to);
      link.asleep = this.#asleep.has(to);
      outgoing.set(to, link);
    }
    return link;
  }

  // ---- partitions and link faults

  /**
   * Cuts both directions between two hosts. Sent data is delivered after healing, because TCP
   * retransmits it.
   */
  cut(left: string, right: string): void {
    this.cutOneWay(left, right);
    this.cutOneWay(right, left);
  }

  /** Cuts one direction and leaves the other open. */
  cutOneWay(from: string, to: string): void {
    const link = this.link(from, to);
    if (link.isLoopback || link.cut) return;
    link.cut = true;
    this.world.fault("cut", `${from} to ${to}`);
  }

  /** Whether any link is blocked, or has a long queue because of its bandwidth limit. */
  get isBlocked(): boolean {
    const lateMs = this.world.nowMs + BLOCKED_BACKLOG_MS;
    return [...this.#allLinks()].some((link) => link.isBlocked || link.freeAtMs > lateMs);
  }

  /** The time until the links with limited bandwidth have transmitted their queued packets. */
  get backlogMs(): number {
    return Math.max(0, ...[...this.#allLinks()].map((link) => link.freeAtMs - this.world.nowMs));
  }

  /**
   * Unblocks both directions between two hosts, whether they were blocked by {@link cut} or by
   * {@link clog}.
   */
  heal(left: string, right: string): void {
    unblock(this.link(left, right));
    unblock(this.link(right, left));
    this.#sendHeld();
  }

  /** Clears cuts and clogs in one direction. */
  healOneWay(from: string, to: string): void {
    unblock(this.link(from, to));
    this.#sendHeld();
  }

  healAll(): void {
    for (const link of this.#allLinks()) unblock(link);
    this.#sendHeld();
  }

  /** Cuts every link between hosts of different groups. */
  partition(...groups: string[][]): void {
    for (const [at, group] of groups.entries()) {
      for (const left of group) {
        for (const right of groups.slice(at + 1).flat()) this.cut(left, right);
      }
    }
  }

  /**
   * Clogs one direction: data that is in flight or is sent in the next `forMs` is held until that
   * time has passed.
   */
  clog(from: string, to: string, forMs: number): void {
    const link = this.link(from, to);
    if (link.isLoopback) return;
    const endMs = this.world.nowMs + forMs;
    link.clogged = true;
    link.clogEndMs = Math.max(link.clogEndMs, endMs);
    this.world.fault("clog", `${from} to ${to} for ${forMs} ms`);
    this.world.schedule(forMs, () => {
      if (link.clogEndMs > endMs) return;
      link.clogged = false;
      this.#sendHeld();
    });
  }

  /** Called by a host when it is suspended or resumed. Nothing reaches a suspended host. */
  setAsleep(host: string, asleep: boolean): void {
    if (asleep) this.#asleep.add(host);
    else this.#asleep.delete(host);
    for (const link of this.#allLinks()) if (link.to === host) link.asleep = asleep;
    if (!asleep) this.#sendHeld();
  }

  /** Overrides the delay of one directed link. */
  setDelay(from: string, to: string, delay: LinkDelay): void {
    this.link(from, to).delay = delay;
  }

  /** Overrides the faults of one directed link. Null restores the default. */
  setFaults(from: string, to: string, faults: LinkFaults | null): void {
    this.link(from, to).faults = faults;
  }

  isCut(from: string, to: string): boolean {
    return this.link(from, to).cut;
  }

  // ---- connections

  /** Resets both ends of every connection between two hosts. */
  resetConnections(left: string, right: string): void {
    this.world.fault("reset", `${left} and ${right}`);
    for (const endpoint of [...this.#endpoints]) {
      const { host, peerHost } = endpoint;
      if ((host === left && peerHost === right) || (host === right && peerHost === left)) {
        endpoint.resetNow();
      }
    }
  }

  /** Resets both ends of one random connection. Returns false if none is open. */
  resetOne(): boolean {
    const all = [...this.#endpoints];
    if (all.length === 0) return false;
    const picked = all[this.random.between(0, all.length - 1)]!;
    this.world.fault("reset", `${picked.local} and ${picked.remote}`);
    picked.peer?.resetNow();
    picked.resetNow();
    return true;
  }

  /** The number of open connection ends. */
  get endpointCount(): number {
    return this.#endpoints.size;
  }

  /**
   * Picks the delay of a packet that is sent now. On a bandwidth-limited link, it includes queuing
   * behind earlier packets.
   */
  pickDelayMs(link: SimLink, bytes = 0): number {
    const { min, max } = link.delay ?? this.delayMs;
    const delayMs = min + this.random.fraction() * (max - min);
    if (link.isLoopback) return delayMs / 10;
    const faults = link.faults ?? this.faults;
    return faults === null ? delayMs : delayMs + this.#pickExtraMs(link, faults, bytes);
  }

  /**
   * Decides whether a reset interrupts a write. Returns the number of bytes that still arrive, or
   * -1 if there is no reset.
   */
  pickResetOffset(link: SimLink, bytes: number): number {
    const chance = (link.faults ?? this.faults)?.resetChance ?? 0;
    if (chance === 0 || link.isLoopback || !this.faultRandom.chance(chance)) return -1;
    return this.faultRandom.between(0, Math.max(0, bytes - 1));
  }

  /** Allocates an unused port, for an outgoing connection or a listener on port 0. */
  freePort(): number {
    return this.#nextPort++;
  }

  bind(host: string, listener: SimListener): boolean {
    const name = `${host}:${listener.port}`;
    if (this.#listeners.has(name)) return false;
    this.#listeners.set(name, listener);
    return true;
  }

  unbind(host: string, listener: Listener): void {
    const name = `${host}:${listener.port}`;
    if (this.#listeners.get(name) === listener) this.#listeners.delete(name);
  }

  listenerAt(host: string, port: number): SimListener | null {
    return this.#listeners.get(`${host}:${port}`) ?? null;
  }

  opened(endpoint: SimEndpoint): void {
    this.#endpoints.add(endpoint);
  }

  closed(endpoint: SimEndpoint): void {
    this.#endpoints.delete(endpoint);
  }

  /**
   * Removes a dead process's listeners and connections. The kernel notifies the peers after a kill,
   * but not after a power failure.
   */
  processDied(host: string, how: "kill" | "power"): void {
    for (const [name, listener] of this.#listeners) {
      if (listener.host === host) this.#listeners.delete(name);
    }
    for (const endpoint of [...this.#endpoints]) {
      if (endpoint.host === host) endpoint.processDied(how);
    }
  }

  /**
   * Called when a host has rebooted. It responds to packets of its former connections with a reset.
   */
  poweredOn(host: string): void {
    for (const endpoint of [...this.#endpoints]) {
      if (endpoint.peerHost === host) endpoint.onPeerRebooted();
    }
  }

  #pickExtraMs(link: SimLink, faults: LinkFaults, bytes: number): number {
    const { nowMs } = this.world;
    let extraMs = 0;
    if (faults.bytesPerMs !== undefined) {
      link.freeAtMs = Math.max(nowMs, link.freeAtMs) + bytes / faults.bytesPerMs;
      extraMs = link.freeAtMs - nowMs;
    }
    const { spikeChance = 0, spikeMs = SPIKE_MS } = faults;
    if (spikeChance > 0 && this.faultRandom.chance(spikeChance)) {
      const spikedMs = spikeMs.min + this.faultRandom.fraction() * (spikeMs.max - spikeMs.min);
      this.world.fault("spike", `${link.from} to ${link.to} ${spikedMs.toFixed(1)} ms`);
      extraMs += spikedMs;
    }
    return extraMs;
  }

  *#allLinks(): Generator<SimLink> {
    for (const outgoing of this.#links.values()) yield* outgoing.values();
  }

  #sendHeld(): void {
    for (const endpoint of this.#endpoints) endpoint.sendHeld();
  }
}

/** Creates the `ECONNRESET` error of a connection that the peer has reset. */
export function resetError(): Error {
  return systemError("ECONNRESET", "connection reset by peer");
}

function unblock(link: SimLink): void {
  link.cut = false;
  link.clogged = false;
  link.clogEndMs = 0;
}

// What one client listens to.
import { ChannelScope } from "../../cluster/channel-relay.ts";

/** What a name takes here and in the list of its listeners, beside its own bytes. */
const NAME_BYTES = 100;

export class Subscriber {
  /** What its names take, about. */
  bytes = 0;
  /** By scope, one character per byte. */
  readonly names: readonly [Set<string>, Set<string>, Set<string>] = [
    new Set(),
    new Set(),
    new Set(),
  ];

  /** Adds a name; returns the bytes that it takes, 0: it was there. */
  add(scope: ChannelScope, name: string): number {
    if (this.names[scope].has(name)) return 0;
    this.names[scope].add(name);
    this.bytes += NAME_BYTES + name.length;
    return NAME_BYTES + name.length;
  }

  /** Removes a name; false: it was not there. */
  delete(scope: ChannelScope, name: string): boolean {
    if (!this.names[scope].delete(name)) return false;
    this.bytes -= NAME_BYTES + name.length;
    return true;
  }

  get isIdle(): boolean {
    return this.names.every(({ size }) => size === 0);
  }

  /** The number that confirmations tell: channels and patterns together, sharded ones apart. */
  count(scope: ChannelScope): number {
    const [channels, patterns, sharded] = this.names;
    return scope === ChannelScope.sharded ? sharded.size : channels.size + patterns.size;
  }
}

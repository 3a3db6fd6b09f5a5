// Lists the dashboard's pages.
import type { FunctionComponent } from "preact";
import type { IconName } from "./components/icon.tsx";
import { Backups } from "./pages/backups.tsx";
import { Cluster } from "./pages/cluster.tsx";
import { Console } from "./pages/console.tsx";
import { Events } from "./pages/events.tsx";
import { Keys } from "./pages/keys.tsx";
import { Memory } from "./pages/memory.tsx";
import { Overview } from "./pages/overview.tsx";
import { Performance } from "./pages/performance.tsx";
import { Queues } from "./pages/queues.tsx";
import { Search } from "./pages/search.tsx";
import { Settings } from "./pages/settings.tsx";
import { Users } from "./pages/users.tsx";

/** A page in the menu. Pressing `g` and then its `letter` opens it. */
export interface Page {
  readonly name: string;
  readonly title: string;
  readonly icon: IconName;
  readonly letter: string;
  readonly view: FunctionComponent;
}

/** All pages, in menu order. */
export const pages: readonly Page[] = [
  { name: "overview", title: "Overview", icon: "overview", letter: "o", view: Overview },
  { name: "keys", title: "Keys", icon: "keys", letter: "k", view: Keys },
  { name: "search", title: "Search", icon: "search", letter: "f", view: Search },
  { name: "queues", title: "Queues", icon: "queue", letter: "q", view: Queues },
  { name: "console", title: "Console", icon: "console", letter: "c", view: Console },
  { name: "performance", title: "Performance", icon: "pulse", letter: "p", view: Performance },
  { name: "memory", title: "Memory", icon: "pie", letter: "m", view: Memory },
  { name: "events", title: "Events", icon: "events", letter: "e", view: Events },
  { name: "cluster", title: "Cluster", icon: "cluster", letter: "l", view: Cluster },
  { name: "backups", title: "Backups", icon: "archive", letter: "b", view: Backups },
  { name: "users", title: "Users", icon: "users", letter: "u", view: Users },
  { name: "settings", title: "Settings", icon: "settings", letter: "s", view: Settings },
];

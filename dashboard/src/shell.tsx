// The layout around all pages: the menu, the header with the connected node, and the banners for
// problems and for a lost connection.
import { effect, signal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import { dashboardUrlOf } from "./dashboard-url.ts";
import { loadIdentity, messageOf } from "./api.ts";
import { formatTime } from "./format.ts";
import {
  subscribeToState,
  lastStateAtMs,
  connectionStatus,
  self,
  state,
  unsubscribeFromState,
} from "./live.ts";
import { Login, Logout } from "./login.tsx";
import { pages } from "./pages.ts";
import { AlertList } from "./components/alert-list.tsx";
import { Icon } from "./components/icon.tsx";
import { Loading } from "./components/states.tsx";
import { Toasts } from "./components/toast.tsx";
import { linkTo, route } from "./router.ts";
import { identity } from "./session.ts";
import { Shortcuts, showShortcuts } from "./shortcuts.tsx";
import { switchTheme, theme } from "./theme.ts";

const RETRY_MS = 1500;
const failure = signal<string | null>(null);
const isLoggingOut = signal(false);

async function start(): Promise<void> {
  try {
    await loadIdentity();
    failure.value = null;
  } catch (error) {
    failure.value = messageOf(error);
    setTimeout(() => void start(), RETRY_MS);
  }
}

// Stream the node's state while the user is logged in. The node ends the stream on logout, which
// would look like a lost connection.
effect(() => {
  if (identity.value?.mustLogIn === false && !isLoggingOut.value) subscribeToState();
  else unsubscribeFromState();
});

/** The root component. It shows the login page or the current page. */
export function Shell() {
  useEffect(() => void start(), []);
  const { page } = route.value;
  const open = pages.find(({ name }) => name === page) ?? pages[0]!;
  useEffect(() => {
    document.title = `${open.title} · Kvorum`;
  }, [open]);
  if (identity.value === null) {
    return <Loading text={failure.value ?? "Connecting…"} isFailed={failure.value !== null} />;
  }
  if (identity.value.mustLogIn) return <Login />;
  if (isLoggingOut.value) return <Logout />;
  const View = open.view;
  return (
    <div class="shell">
      <a class="skip" href="#main" onClick={skipMenu}>
        Skip to content
      </a>
      <Menu open={open.name} />
      <TopBar title={open.title} />
      <main
        id="main"
        tabIndex={-1}
        key={open.name}
        class={connectionStatus.value === "lost" ? "old" : ""}
      >
        <ConnectionLostBanner />
        <AlertList page={open.name} />
        <View />
      </main>
      <Shortcuts />
      <Toasts />
    </div>
  );
}

function skipMenu(event: Event): void {
  event.preventDefault();
  document.querySelector<HTMLElement>("#main")?.focus();
}

function Menu({ open }: { open: string }) {
  return (
    <nav class="menu" aria-label="Pages">
      <a class="brand" href={linkTo("overview")} aria-label="Kvorum, overview">
        <img src="/favicon.svg" alt="" width="26" height="26" />
        <span>Kvorum</span>
      </a>
      {pages.map(({ name, title, icon }) => (
        <a key={name} href={linkTo(name)} aria-current={name === open ? "page" : undefined}>
          <Icon name={icon} />
          <span>{title}</span>
        </a>
      ))}
      <p class="menu-foot">{state.value !== null && `Version ${state.value.cluster.version}`}</p>
    </nav>
  );
}

function TopBar({ title }: { title: string }) {
  const { user, canLogOut } = identity.value!;
  const next = theme.value === "dark" ? "light" : "dark";
  return (
    <header class="top">
      <h1>{title}</h1>
      <ConnectionIndicator />
      <span class="grow" />
      <button
        class="quiet icon"
        type="button"
        onClick={showShortcuts}
        aria-label="Keyboard shortcuts"
      >
        <kbd>?</kbd>
      </button>
      <button
        class="quiet icon"
        type="button"
        onClick={switchTheme}
        aria-label={`Switch to the ${next} theme`}
      >
        <Icon name={theme.value === "dark" ? "sun" : "moon"} />
      </button>
      {canLogOut && (
        <button
          class="quiet"
          type="button"
          onClick={() => (isLoggingOut.value = true)}
          title={`Logged in as ${user}`}
        >
          Log out
        </button>
      )}
    </header>
  );
}

/** Shows which node serves the dashboard, and whether it is responding. */
function ConnectionIndicator() {
  const node = self.value;
  const name = node === null ? "This node" : `Node ${node.id}`;
  const texts = {
    connecting: "Connecting",
    live: node === null ? "" : `${name} · ${node.host}:${node.port}`,
    lost: `${name} is not responding`,
    refused: `Logged in as ${identity.value?.user ?? "default"}`,
  };
  return (
    <span class={`connection ${connectionStatus.value}`} role="status">
      <i class="dot" />
      {texts[connectionStatus.value]}
    </span>
  );
}

/** If the node is not responding, shows how old the data is and links to the other nodes. */
function ConnectionLostBanner() {
  if (connectionStatus.value !== "lost") return null;
  const node = self.value;
  const others = (state.value?.cluster.nodes ?? []).filter(
    (each) => !each.isSelf && each.isOnline && each.httpPort !== 0,
  );
  const isSeen = lastStateAtMs.value > 0;
  return (
    <p class="health bad" role="alert">
      <Icon name="warning" />
      <span>
        <strong>{node === null ? "This node" : `Node ${node.id}`} is not responding.</strong>{" "}
        {isSeen && `This page shows data from ${formatTime(lastStateAtMs.value)}. `}
        {others.length > 0
          ? "Open the dashboard on "
          : "The dashboard will reconnect automatically"}
        {others.map((each, at) => (
          <span key={each.id}>
            {at > 0 && " or "}
            <a href={dashboardUrlOf(each)}>node {each.id}</a>
          </span>
        ))}
        .
      </span>
    </p>
  );
}

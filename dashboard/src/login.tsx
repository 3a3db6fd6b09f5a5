// The pages for logging in and out.
import { useEffect } from "preact/hooks";
import { ApiError, loadIdentity, requestJson } from "./api.ts";
import { useAction } from "./components/action.ts";
import { Failure } from "./components/states.tsx";
import { discardLogin, hasSessionEnded } from "./session.ts";

/** The form for user name and password. */
export function Login() {
  const { isBusy, failure, run } = useAction("inline");
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement);
    void run(async () => {
      await requestJson("POST", "/v1/login", Object.fromEntries(form));
      await loadIdentity();
      return null;
    });
  };
  return (
    <main class="login">
      <form onSubmit={submit}>
        <img src="/favicon.svg" alt="" width="40" height="40" />
        <h1>Kvorum</h1>
        {hasSessionEnded && (
          <p role="status">
            Your session has expired, or your user or password has changed. Log in again.
          </p>
        )}
        <label>
          User
          <input name="user" value="default" autocomplete="username" required />
        </label>
        <label>
          Password
          <input
            name="password"
            type="password"
            autocomplete="current-password"
            autofocus
            required
          />
        </label>
        <Failure text={failure} />
        <button class="primary" type="submit" disabled={isBusy}>
          {isBusy ? "Logging in…" : "Log in"}
        </button>
      </form>
    </main>
  );
}

async function logOut(): Promise<null> {
  await requestJson("DELETE", "/v1/login").catch((error: unknown) => {
    // A session that the node rejects has already ended.
    if (!(error instanceof ApiError) || error.fields["status"] !== 401) throw error;
  });
  discardLogin();
  return null;
}

/** Ends the session. It replaces all other pages, also if that fails. */
export function Logout() {
  const { isBusy, failure, run } = useAction("inline");
  useEffect(() => {
    history.replaceState(null, "", location.pathname);
    void run(logOut);
  }, []);
  return (
    <main class="login">
      <form>
        <h1>{failure === null ? "Logging out…" : "You are still logged in"}</h1>
        <Failure text={failure && `The session could not be ended. ${failure}`} />
        <button class="primary" type="button" disabled={isBusy} onClick={() => void run(logOut)}>
          Try again
        </button>
      </form>
    </main>
  );
}

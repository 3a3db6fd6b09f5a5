// The placeholder for pages that need the cluster's state while it is loading or the user may not
// see it.
import { identity } from "../session.ts";
import { connectionStatus } from "../live.ts";
import { linkTo } from "../router.ts";
import { Empty, Loading } from "./states.tsx";

/** Shows a loading message, or the missing permission and the pages that work without it. */
export function NoState() {
  if (connectionStatus.value !== "refused") return <Loading text="Waiting for the node…" />;
  const user = identity.value?.user ?? "default";
  return (
    <section class="panel">
      <Empty title="You do not have permission to view the cluster status">
        This page requires permission to run <code>CLUSTER INFO</code>. An administrator can grant
        it with <code>ACL SETUSER {user} +cluster|info</code>. Within your permissions, you can
        still use the <a href={linkTo("keys")}>key browser</a>, the{" "}
        <a href={linkTo("console")}>console</a> and the other pages.
      </Empty>
    </section>
  );
}

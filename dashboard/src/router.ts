// Keeps the current page in the URL fragment, so that reloading, the Back button and links work.
import { computed, signal } from "@preact/signals";

const hash = signal(location.hash);
addEventListener("hashchange", () => {
  hash.value = location.hash;
});

/** The current page and its parameters. The default page is `overview`. */
export const route = computed(() => {
  const [, page, query] = /^#?\/?([^?]*)\??(.*)/s.exec(hash.value)!;
  return { page: page || "overview", parameters: new URLSearchParams(query) };
});

/** Returns the relative URL of a page. */
export function linkTo(page: string, parameters: Readonly<Record<string, string>> = {}): string {
  const query = new URLSearchParams(parameters).toString();
  return `#/${page}${query === "" ? "" : `?${query}`}`;
}

/** Navigates to a page. */
export function navigate(page: string, parameters: Readonly<Record<string, string>> = {}): void {
  location.hash = linkTo(page, parameters);
  // The event comes later, and an action in between must not use the previous URL.
  hash.value = location.hash;
}

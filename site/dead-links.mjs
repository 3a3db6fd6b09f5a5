// Checks the links of the built site. VitePress itself checks neither anchors nor the navigation.
import { readdirSync, readFileSync } from "node:fs";
import { join, posix, sep } from "node:path";

/** Returns a message for each link within the site whose file or anchor does not exist. */
export function deadLinks(directory) {
  const files = new Map(
    readdirSync(directory, { recursive: true, encoding: "utf8" }).map((path) => [
      `/${path.replaceAll(sep, "/")}`,
      path.endsWith(".html") ? readFileSync(join(directory, path), "utf8") : "",
    ]),
  );
  return [...files].flatMap(([page, html]) =>
    [...html.matchAll(/<[^<>]* (?:href|src)="(?!\w+:)([^"]+)"/g)].flatMap(([, link]) => {
      const [path, anchor] = decodeURI(link).split("#");
      const file = path === "" ? page : path.replace(/\/$/, "/index.html");
      const target = files.get(posix.resolve(posix.dirname(page), file));
      if (target === undefined) return [`${page}: dead link ${link}`];
      return !anchor || target.includes(` id="${anchor}"`) ? [] : [`${page}: dead anchor ${link}`];
    }),
  );
}

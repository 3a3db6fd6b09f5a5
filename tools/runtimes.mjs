// Installs Bun and Deno, under which test/runtimes/ runs the package.
import { installBeside } from "./side-install.mjs";

process.exit(installBeside("runtimes", { bun: "1.5.0", deno: "2.9.10" }) === null ? 1 : 0);

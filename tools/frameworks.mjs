// Installs the frameworks in which the tests of test/package run the library.
import { installBeside } from "./side-install.mjs";

const VERSIONS = {
  "@happy-dom/jest-environment": "21.0.4",
  // The environment accepts later versions, which print a warning when it closes their window.
  "happy-dom": "21.0.4",
  jest: "30.5.2",
  "jest-environment-jsdom": "30.5.2",
  next: "16.5.3",
  react: "19.3.1",
  "react-dom": "19.3.1",
};

process.exit(installBeside("frameworks", VERSIONS) === null ? 1 : 0);

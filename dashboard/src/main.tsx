// The entry point of the dashboard.
import { render } from "preact";
import "./styles/tokens.css";
import "./styles/base.css";
import "./styles/shell.css";
import "./styles/parts.css";
import "./styles/pages.css";
import "./styles/cluster.css";
import "./styles/cards.css";
import "./styles/memory.css";
import { Shell } from "./shell.tsx";

render(<Shell />, document.querySelector("#app")!);

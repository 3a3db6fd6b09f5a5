// The default theme, with the dashboard's color and Mermaid diagrams.
import mermaidUrl from "@mermaid-js/tiny/dist/mermaid.tiny.js?url";
import { useData } from "vitepress";
import DefaultTheme from "vitepress/theme-without-fonts";
import { h, ref, watchPostEffect } from "vue";
import "./style.css";

let loading;
let diagramCount = 0;

/** Loads Mermaid once. It is a prebuilt classic script, which the build only copies. */
function loadMermaid() {
  loading ??= new Promise((resolve, reject) => {
    const script = Object.assign(document.createElement("script"), { src: mermaidUrl });
    script.addEventListener("load", () => resolve(globalThis.mermaid));
    script.addEventListener("error", () => reject(new Error(`Cannot load ${mermaidUrl}.`)));
    document.head.append(script);
  });
  return loading;
}

const MermaidDiagram = {
  props: { source: String },
  setup(props) {
    const { isDark } = useData();
    const svg = ref("");
    const draw = async (source, theme) => {
      const mermaid = await loadMermaid();
      const sequence = { wrap: true, width: 120, actorMargin: 30, diagramMarginX: 0 };
      mermaid.initialize({ startOnLoad: false, theme, sequence });
      // A wrapped note would be only as wide as its actor.
      const text = source.replaceAll(/^ *Note [^:]+:/gm, "$&nowrap:");
      svg.value = (await mermaid.render(`diagram-${diagramCount++}`, text)).svg;
    };
    watchPostEffect(() => {
      void draw(decodeURIComponent(props.source), isDark.value ? "dark" : "neutral");
    });
    return () => h("div", { class: "diagram", innerHTML: svg.value });
  },
};

export default {
  extends: DefaultTheme,
  enhanceApp({ app }) {
    app.component("MermaidDiagram", MermaidDiagram);
  },
};

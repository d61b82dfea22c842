// The configuration of VitePress. ../build.ts copies this directory into the site's sources, and adds
// generated.json.
import generated from "./generated.json" with { type: "json" };

/** A table with a longer cell holds sentences rather than figures. */
const figureLengthMax = 50;
/** Code of this length fits on one line of a phone, so a flag need not break after its dashes. */
const unbrokenLengthMax = 28;

/** Derives a heading's anchor as GitHub does, so that the same links work in both places. */
const slugify = (heading) =>
  heading
    .toLowerCase()
    .replace(/[^\w -]/g, "")
    .replaceAll(" ", "-");

/**
 * Splits text into words, and also keeps names such as `backup-keep` and `etclite_disk_full` whole, so that a
 * search for a flag finds only that flag. VitePress sends the source of this function to the browser: it must
 * not use other variables.
 */
function tokenize(text) {
  const words = text.match(/[\p{L}\p{N}]+/gu) ?? [];
  const names = text.match(/[\p{L}\p{N}]+(?:[-_][\p{L}\p{N}]+)+/gu) ?? [];
  return [...words, ...names];
}

/**
 * Marks the tables of sentences, and labels each cell with its column's heading, for the phone layout in
 * theme/style.css.
 */
function labelTables({ tokens }) {
  let table;
  let headings;
  let column;
  for (const [at, token] of tokens.entries()) {
    if (token.type === "table_open") {
      table = token;
      headings = [];
    }
    if (token.type === "tr_open") column = 0;
    if (token.type === "th_open") headings.push(textOf(tokens[at + 1]));
    if (token.type !== "td_open") continue;

    if (textOf(tokens[at + 1]).length > figureLengthMax) table.attrSet("class", "prose");
    if (headings[column]) token.attrSet("data-label", headings[column]);
    column++;
  }
}

const textOf = (inline) => inline.children.map(({ content }) => content).join("");

function configureMarkdown(markdown) {
  const { rules } = markdown.renderer;
  markdown.core.ruler.push("label_tables", labelTables);
  // VitePress's own rule omits the attributes of a table.
  rules.table_open = (tokens, at) => `<table tabindex="0"${markdown.renderer.renderAttrs(tokens[at])}>`;
  rules.code_inline = (tokens, at) => {
    const { content } = tokens[at];
    const size = content.length <= unbrokenLengthMax ? "short" : "long";
    // Without `v-pre`, Vue would evaluate the `{{ }}` of a Helm template.
    return `<code v-pre class="${size}">${markdown.utils.escapeHtml(content)}</code>`;
  };
}

export default {
  outDir: generated.outDir,
  title: "etclite",
  description: "A drop-in replacement for etcd v3, in one executable",
  // Without an icon, browsers request /favicon.ico.
  head: [["link", { rel: "icon", href: "data:," }]],
  // The guides link to the reader's own server.
  ignoreDeadLinks: "localhostLinks",
  // Pages load on demand, because the reader may be on a metered link.
  router: { prefetchLinks: false },
  // The search index is one chunk, which loads only when the reader searches.
  vite: { build: { chunkSizeWarningLimit: 1500 } },
  markdown: {
    anchor: { slugify },
    // GitHub shows text in braces as it is.
    attrs: { disable: true },
    config: configureMarkdown,
  },
  themeConfig: {
    sidebar: generated.sidebar,
    outline: [2, 3],
    search: {
      provider: "local",
      options: {
        detailedView: true,
        miniSearch: { options: { tokenize }, searchOptions: { combineWith: "AND", fuzzy: 0.1 } },
      },
    },
  },
};

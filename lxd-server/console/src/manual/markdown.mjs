// A plugin of markdown-it that gives the pages of the manual their anchors and links.

/** Returns the address of a Markdown file in the site. It may be followed by an anchor. */
export function addressOf(target) {
  return target.replace(/^README\.md/, "index.html").replace(/^([\w-]+)\.md/, "$1.html");
}

/** Adapts each page, and appends its passages for the search to a list. */
export function adaptToSite(markdown, passages) {
  markdown.core.ruler.push("site", (state) => {
    // The tables beside a chart have the same figures.
    state.tokens = state.tokens.filter(({ info }) => info !== "mermaid");
    addAnchors(state.tokens);
    convertLinks(state.tokens);
    passages.push(...divide(state.tokens, state.env));
  });
}

/** Names headings as GitHub does, and the keys and codes in the first column of tables. */
function addAnchors(tokens) {
  const taken = new Set();
  const name = (token, id) => {
    if (!taken.has(id)) {
      taken.add(id);
      token.attrSet("id", id);
    }
  };

  tokens.forEach((token, index) => {
    if (token.type === "heading_open") {
      const words = textOf(tokens[index + 1]).replace(/[^\w -]/g, "");
      name(token, words.toLowerCase().replaceAll(" ", "-"));
    }
  });
  tokens.forEach((token, index) => {
    const cell = token.type === "tr_open" ? tokens[index + 2].children : [];
    for (const child of cell.filter(isKey)) {
      name(child, child.content);
    }
  });
}

function isKey({ type, content }) {
  return type === "code_inline" && /^[a-z]\w*([.-]\w+)+$/.test(content);
}

/** Points links at the pages of the site. Those to other files of the sources become text. */
function convertLinks(tokens) {
  const children = tokens.flatMap((token) => token.children ?? []);
  for (const link of children.filter(({ type }) => type === "link_open")) {
    const target = link.attrGet("href");
    link.attrs = target.startsWith("../") ? [] : [["href", addressOf(target)]];
  }
}

/** Returns the text of each section, and separately that of each row with an anchor. */
function divide(tokens, { address, title: chapter }) {
  const passages = [];
  const begin = (anchor, title) => {
    passages.push({ id: `${address}#${anchor}`, chapter, title, text: "" });
    return passages.at(-1);
  };

  let section;
  let row;
  tokens.forEach((token, index) => {
    if (token.type === "heading_open") {
      section = begin(token.attrGet("id"), textOf(tokens[index + 1]));
    } else if (token.type === "tr_open") {
      const key = tokens[index + 2].children.find((child) => child.attrGet("id"));
      row = key && begin(key.content, textOf(tokens[index + 2]));
    } else if (token.type === "tr_close") {
      row = undefined;
    } else if (token.content && tokens[index - 1]?.type !== "heading_open") {
      (row ?? section).text += `${textOf(token)} `;
    }
  });
  return passages;
}

function textOf(token) {
  return token.children?.map(({ content }) => content).join("") ?? token.content;
}

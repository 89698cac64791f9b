// The search of the manual. Its index is only loaded for the first search.

import MiniSearch, { type SearchResult } from "minisearch";
import "../state/theme";

const RESULTS_MAX = 20;
/** The number of characters that a result shows before and after its first match. */
const CONTEXT = 90;

const field = document.querySelector("input") as HTMLInputElement;
const results = document.querySelector("#results") as HTMLElement;
let index: Promise<MiniSearch> | undefined;

field.addEventListener("input", () => void search());

// A result in the present chapter loads no new page.
results.addEventListener("click", ({ target }) => {
  if (target instanceof Element && target.closest("a")) {
    field.value = "";
    results.replaceChildren();
  }
});

async function search(): Promise<void> {
  try {
    index ??= load();
    const found = (await index).search(field.value).slice(0, RESULTS_MAX).map(render);
    const isFutile = found.length === 0 && field.value.trim() !== "";
    results.replaceChildren(...(isFutile ? ["No section has all these words."] : found));
  } catch {
    index = undefined;
    results.replaceChildren("The search could not be loaded. Check the connection to the server.");
  }
  scrollTo(0, 0);
}

async function load(): Promise<MiniSearch> {
  const fields = ["title", "chapter", "text"];
  const loaded = new MiniSearch({
    fields,
    storeFields: fields,
    searchOptions: { boost: { title: 4, chapter: 2 }, combineWith: "AND", prefix: true },
  });
  loaded.addAll(await (await fetch("search.json")).json());
  return loaded;
}

function render({ id, chapter, title, text, terms }: SearchResult): HTMLElement {
  const link = document.createElement("a");
  link.href = id;
  link.textContent = chapter === title ? title : `${chapter}: ${title}`;

  const start = Math.max(0, text.toLowerCase().indexOf(terms[0]) - CONTEXT);
  const excerpt = document.createElement("small");
  excerpt.textContent = `${start > 0 ? "…" : ""}${text.slice(start, start + 2 * CONTEXT)}…`;

  const result = document.createElement("p");
  result.append(link, excerpt);
  return result;
}

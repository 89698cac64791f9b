import { Store } from "../lib/store";

const THEME_KEY = "lxd.theme";

/** The chosen theme, which is empty for that of the system. Listeners see every change of colors. */
export const appearance = new Store({ theme: localStorage.getItem(THEME_KEY) ?? "" });

export function setTheme(theme: string): void {
  document.documentElement.dataset.theme = theme;
  localStorage.setItem(THEME_KEY, theme);
  appearance.set({ theme });
}

setTheme(appearance.value.theme);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () =>
  setTheme(appearance.value.theme),
);

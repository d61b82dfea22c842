/** The light, dark or system theme. The choice is stored in the browser. */
const themes = ["auto", "light", "dark"] as const;
type Theme = (typeof themes)[number];

const storageName = "etclite-theme";

/** If localStorage is unavailable, the choice lasts until the page is closed. */
let chosen = readChoice();

function readChoice(): Theme {
  try {
    return themes.find((name) => name === localStorage.getItem(storageName)) ?? "auto";
  } catch {
    return "auto";
  }
}

export const theme = (): Theme => chosen;

export function showTheme(): void {
  if (chosen === "auto") delete document.documentElement.dataset["theme"];
  else document.documentElement.dataset["theme"] = chosen;
}

export function nextTheme(): Theme {
  chosen = themes[(themes.indexOf(chosen) + 1) % themes.length]!;
  try {
    localStorage.setItem(storageName, chosen);
  } catch {}
  showTheme();
  return chosen;
}

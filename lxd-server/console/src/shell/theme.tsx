import type { JSX } from "preact";
import { useStore } from "../lib/store";
import { appearance, setTheme } from "../state/theme";
import { type Option, Select } from "../ui/fields";

const THEMES: Option[] = [
  { value: "light", label: "Light" },
  { value: "dark", label: "Dark" },
];

export function ThemePicker(): JSX.Element {
  return (
    <Select
      label="Theme"
      blank="System"
      options={THEMES}
      value={useStore(appearance).theme}
      onChange={setTheme}
    />
  );
}

import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { TOKEN_KEY } from "../api/client";
import { useStore } from "../lib/store";
import { inChosenProject, releaseUnload, route, useRoute } from "../state/route";
import { caller, logOut } from "../state/session";
import { Button, IconButton } from "../ui/button";
import { Icon } from "../ui/icon";
import { HealthIndicator } from "./indicator";
import { chapterOf, type Entry, visibleEntries } from "./navigation";
import { SearchField } from "./search";
import { ThemePicker } from "./theme";

export function Brand(): JSX.Element {
  return (
    <div class="brand row">
      <Icon name="instance" />
      LXD
    </div>
  );
}

export function Sidebar(): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  const address = useStore(route);
  const segment = useRoute().segments[0] ?? "";
  const section = `/ui/${segment}`;
  const { identity, server } = caller();

  useEffect(() => setOpen(false), [address]);

  const item = (entry: Entry): JSX.Element => (
    <li key={entry.href}>
      <a
        href={inChosenProject(entry.href)}
        aria-current={(entry.tabs ?? [entry]).some(({ href }) => href === section) && "page"}
        onClick={() => setOpen(false)}
      >
        <Icon name={entry.icon} />
        {entry.label}
      </a>
    </li>
  );

  return (
    <header class={`sidebar stack ${isOpen ? "open" : ""}`}>
      <a class="hidden" href="#main">
        Skip to content
      </a>
      <div class="row between">
        <Brand />
        <HealthIndicator />
        <IconButton
          icon={isOpen ? "close" : "menu"}
          label="Menu"
          expanded={isOpen}
          onClick={() => setOpen(!isOpen)}
        />
      </div>
      <SearchField />
      <nav aria-label="Main">
        {visibleEntries().map((group) => (
          <ul key={group[0]?.href}>{group.map(item)}</ul>
        ))}
        <ul>
          <li>
            <a href={chapterOf(segment)} target="_blank" rel="noopener">
              <Icon name="info" />
              Manual
            </a>
          </li>
        </ul>
      </nav>
      <div class="account stack toolbar">
        <div>
          <a href={inChosenProject("/ui/account")} onClick={() => setOpen(false)}>
            <strong>{identity.name || identity.id}</strong>
          </a>
          <small>Connected to {server.environment.server_name}</small>
        </div>
        <ThemePicker />
        {localStorage.getItem(TOKEN_KEY) && <Button onClick={leave}>Log out</Button>}
      </div>
    </header>
  );
}

function leave(): void {
  if (releaseUnload("Log out? This ends your terminals and interrupts running tasks.")) {
    void logOut();
  }
}

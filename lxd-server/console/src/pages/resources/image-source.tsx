// The choice of an image. The daemon contacts image servers; the browser never does.

import type { JSX } from "preact";
import { useEffect, useLayoutEffect, useMemo, useState } from "preact/hooks";
import type { Image } from "../../api/types";
import { matches } from "../../lib/format";
import { url } from "../../lib/url";
import { type Result, useQuery } from "../../state/query";
import { Button } from "../../ui/button";
import { Failure } from "../../ui/failure";
import { type Binding, Select } from "../../ui/fields";
import { Frame } from "../../ui/frame";
import { Busy, Notice } from "../../ui/status";
import {
  catalogEntries,
  type Entry,
  imageOf,
  searchText,
  storedEntries,
  VM,
} from "../launch/catalog";
import { entryKey, ImageList } from "../launch/image-list";
import { ServerField } from "../launch/server-field";
import { knownServers, rememberServer } from "../launch/servers";

const CUSTOM = "custom";
const TYPES = [
  { value: "container", label: "Container" },
  { value: VM, label: "Virtual machine" },
];

interface ImagePickerProps extends Binding<Entry | undefined> {
  project: string;
  /** The images of the project. Without them, only those of servers are offered. */
  stored?: Result<Image[]>;
}

export function ImagePicker({ project, stored, value, onChange }: ImagePickerProps): JSX.Element {
  const [servers] = useState(knownServers);
  const [search, setSearch] = useState("");
  const [chosenSource, setSource] = useState<string>();
  const [customServer, setCustomServer] = useState("");

  // An image server is only contacted on request, or if there is nothing else to launch.
  const first = servers[0]?.url ?? "";
  const source = chosenSource ?? (stored?.data?.length === 0 ? first : "");
  const server = source === CUSTOM ? customServer : source;
  const catalog = useCatalog(server, project);

  const all = useMemo(
    () => [...storedEntries(stored?.data ?? []), ...catalogEntries(server, catalog.data ?? [])],
    [stored?.data, catalog.data, server],
  );
  const found = all.filter((entry) => matches(searchText(entry), search));
  const isLoading = server ? isPending(catalog) : stored !== undefined && isPending(stored);

  // The chosen image is always one that the list shows.
  const chosen = found.find((entry) => entryKey(entry) === entryKey(value)) ?? found[0];
  useLayoutEffect(() => onChange(chosen), [chosen]);

  return (
    <>
      <div class="grid">
        <Frame label="Image" about={/image/i}>
          {(attributes) => (
            <input
              {...attributes}
              placeholder="Search, such as debian 12"
              autocomplete="off"
              value={search}
              onInput={(event) => setSearch(event.currentTarget.value)}
              onKeyDown={(event) => event.key === "Enter" && event.preventDefault()}
            />
          )}
        </Frame>
        <Select
          label="Source"
          blank={stored ? "Stored images" : "Choose a server"}
          options={[
            ...servers.map((one) => ({ value: one.url, label: one.label })),
            { value: CUSTOM, label: "Another server" },
          ]}
          value={source}
          onChange={(next) => {
            setSource(next);
            setCustomServer("");
          }}
        />
      </div>
      {source === CUSTOM && <ServerField onChange={setCustomServer} />}
      <div class="stack images">
        {found.length > 0 && <ImageList entries={found} value={chosen} onChange={onChange} />}
        {isLoading && (
          <Busy>{server ? `Loading the images of ${new URL(server).host}…` : "Loading…"}</Busy>
        )}
        {found.length === 0 && all.length > 0 && !isLoading && (
          <p class="muted">No image matches.</p>
        )}
        {catalog.data?.length === 0 && (
          <p class="muted">The server has no images for these hosts.</p>
        )}
        {Boolean(stored?.error) && !stored?.data && (
          <Notice tone="warning">
            <Failure error={stored?.error} />
          </Notice>
        )}
        {Boolean(catalog.error) && !catalog.data && (
          <Notice tone="warning">
            The images of {new URL(server).host} are not available.
            {all.length > 0 && " You can still use the stored ones."}
            <Failure error={catalog.error} advice="Try again later, or choose another server." />
          </Notice>
        )}
        {source === "" && (
          <p>
            <Button look="link" onClick={() => setSource(first)}>
              Show the images of {new URL(first).host}
            </Button>
          </p>
        )}
      </div>
    </>
  );
}

/** Chooses among the types that an entry has. The value is a preference, which other entries keep. */
export function TypeField({
  entry,
  value,
  onChange,
}: Binding<string> & { entry?: Entry }): JSX.Element {
  const options = TYPES.filter(
    (type) => entry?.images.some((image) => image.type === type.value) ?? true,
  );
  const type = entry ? imageOf(entry, value).type : value;
  const meaning =
    type === VM ? "Runs its own kernel." : "Shares the kernel of its host, and starts faster.";
  const hint =
    options.length === 1
      ? `The only type of this ${entry?.server ? "" : "stored "}image.`
      : meaning;
  return <Select label="Type" {...{ options, hint, onChange }} value={type} />;
}

function useCatalog(server: string, project: string): Result<Image[]> {
  const address = server !== "" && url("/1.0/image-catalog", { server, project });
  const catalog = useQuery<Image[]>(address, { every: 3600 });

  useEffect(() => {
    if (catalog.data) {
      rememberServer(server);
    }
  }, [catalog.data]);
  return catalog;
}

function isPending({ data, error }: Result<unknown>): boolean {
  return !data && !error;
}

import type { ComponentType, JSX } from "preact";
import type { CommandName } from "../../editor/document";
import type { DraftProps } from "../../editor/form";
import { count } from "../../lib/format";
import type { Result } from "../../state/query";
import type { IconName } from "../../ui/icon";
import type { Destination } from "../../ui/layout";
import type { Column } from "../../ui/table";

/** The fields that most objects have. */
export type Item = object & { description?: string; used_by?: string[] | null };

export interface CardsProps<T> {
  item: T;
  project: string;
}

/** A kind of object, from which its list and its page with the editor are built. */
export interface Kind<T> {
  /** The segment after `/ui/`. */
  section: string;
  title: string;
  noun: string;
  summary: string;
  /** The text of the empty list. */
  advice: string;
  icon: IconName;
  tabs?: Destination[];
  /** For objects of projects, the key without which a project uses those of `default`. */
  feature?: string;
  /** Whether each project has its own objects, without such a key. */
  isInEachProject?: boolean;
  /** A notice above the list, which explains why no such object can be created. */
  Prerequisite?: ComponentType<{ project: string }>;

  useList: (project: string) => Result<T[]>;
  name: (item: T) => string;
  /** The segments of the object's page, if its name is not unique. */
  id?: (item: T) => string[];
  /** The name in warnings, if `name` is not unique. */
  fullName?: (item: T) => string;
  url: (item: T) => string;
  command: (item: T) => CommandName;
  columns: Column<T>[];
  /** Further contents of the object's page. */
  Details?: ComponentType<{ item: T }>;
  /** Further cards of the object's page. */
  Cards?: ComponentType<CardsProps<T>>;

  fields: string[];
  form: (props: DraftProps, item: T) => JSX.Element;
  hasMemberKeys?: (item: T) => boolean;

  /** The entitlement on the project, or else on the server. Without it, `Create` hides itself. */
  createEntitlement?: string;
  Create: ComponentType<{ project: string }>;
  isPermanent?: (item: T) => boolean;
  deleteVerb?: string;
  /** A sentence with the further consequences of a deletion. */
  loss?: string;
}

export const USED_BY: Column<Item> = {
  title: "Used by",
  text: ({ used_by }) => (used_by?.length ? count(used_by.length, "object") : ""),
  kind: "detail",
};

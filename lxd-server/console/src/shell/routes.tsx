import type { JSX } from "preact";
import type { Address } from "../lib/url";
import { AccountPage } from "../pages/access/account";
import { groups, providerGroups } from "../pages/access/groups";
import { identities } from "../pages/access/identities";
import { ActivityPage } from "../pages/activity";
import { ApplicationsPage } from "../pages/applications";
import { ClusterPage } from "../pages/cluster/list";
import { MemberPage } from "../pages/cluster/member";
import { SelftestPage } from "../pages/cluster/selftest";
import { ingresses } from "../pages/ingress/ingresses";
import { RoutesPage } from "../pages/ingress/routes";
import { InstancePage } from "../pages/instances/instance";
import { InstancesPage } from "../pages/instances/list";
import { balancers } from "../pages/network/balancers/page";
import { FirewallPage } from "../pages/network/firewall";
import { peerings } from "../pages/network/peerings/page";
import { PortsPage } from "../pages/network/ports";
import { zones } from "../pages/network/zones/page";
import { OverviewPage } from "../pages/overview/overview";
import { BackupsPage } from "../pages/protection/backups";
import { BackupPage } from "../pages/protection/browser";
import { policies, targets } from "../pages/protection/settings";
import { ProtectionPage } from "../pages/protection/status";
import { images } from "../pages/resources/images";
import { networks } from "../pages/resources/networks";
import { Resource } from "../pages/resources/pages";
import { placementGroups } from "../pages/resources/placement/page";
import { profiles, projects } from "../pages/resources/projects";
import { pools, volumes } from "../pages/resources/storage";
import { NotFound } from "../ui/layout";
import { deferred } from "./deferred";

const SettingsPage = deferred(async () => (await import("../pages/settings/server")).SettingsPage);
const NotificationsPage = deferred(
  async () => (await import("../pages/settings/notifications")).NotificationsPage,
);

export function pageFor({ segments, project }: Address): JSX.Element {
  const [section = "", name, part = ""] = segments;
  switch (section) {
    case "":
      return <OverviewPage />;
    case "instances":
      return name ? <InstancePage name={name} project={project} tab={part} /> : <InstancesPage />;
    case "applications":
      return <ApplicationsPage />;
    case "cluster":
      return name ? <MemberPage name={name} tab={part} /> : <ClusterPage />;
    case "protection":
      return <ProtectionPage />;
    case "backups":
      return name ? <BackupPage target={name} id={part} /> : <BackupsPage />;
    case "activity":
      return <ActivityPage />;
    case "account":
      return <AccountPage />;
    case "firewall":
      return <FirewallPage />;
    case "ports":
      return <PortsPage />;
    case "routes":
      return <RoutesPage />;
    case "selftest":
      return <SelftestPage />;
    case "settings":
      return <SettingsPage isAdvanced={name === "advanced"} />;
    case "notifications":
      return <NotificationsPage />;
    case policies.section:
      return <Resource kind={policies} />;
    case targets.section:
      return <Resource kind={targets} />;
    case pools.section:
      return <Resource kind={pools} />;
    case volumes.section:
      return <Resource kind={volumes} />;
    case networks.section:
      return <Resource kind={networks} />;
    case ingresses.section:
      return <Resource kind={ingresses} />;
    case balancers.section:
      return <Resource kind={balancers} />;
    case zones.section:
      return <Resource kind={zones} />;
    case peerings.section:
      return <Resource kind={peerings} />;
    case placementGroups.section:
      return <Resource kind={placementGroups} />;
    case images.section:
      return <Resource kind={images} />;
    case profiles.section:
      return <Resource kind={profiles} />;
    case projects.section:
      return <Resource kind={projects} />;
    case identities.section:
      return <Resource kind={identities} />;
    case groups.section:
      return <Resource kind={groups} />;
    case providerGroups.section:
      return <Resource kind={providerGroups} />;
    default:
      return <NotFound />;
  }
}

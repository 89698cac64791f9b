//! The table of LXD's entitlements, with the actions that each of them allows.

use std::sync::LazyLock;

use super::Action::{self, *};
use super::EntityType::{self, *};
use super::InvalidPermission;

/// A named set of rights, which a group can have on an object.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct Entitlement {
    /// The kind of the objects on which it can be granted.
    pub kind: EntityType,
    pub name: String,
    pub description: String,
    /// The rights on the object and on the objects that it contains. `admin` needs no list.
    pub rights: Vec<Right>,
}

/// An action on one kind of object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Right {
    pub kind: EntityType,
    pub action: Action,
}

/// The actions of someone who works inside an instance.
const USE: &[Action] = &[ViewSecrets, AccessFiles, ConnectSftp, AccessConsole, Exec];
/// The actions that copy the data of an instance or a volume.
const PRESERVE: &[Action] = &[ViewSecrets, ManageSnapshots, ManageBackups];
const EDIT: &[Action] = &[ViewSecrets, Edit];
/// The actions that read the reports of a project or of the cluster.
const OBSERVE: &[Action] = &[Observe, ViewEvents, ViewOperations, ReadMetrics];
const VERBS: [&str; 4] = ["create", "view", "edit", "delete"];
const UNUSED: &str = "No effect, because this server lacks the feature.";
const RESERVED: &str = "No effect, because only administrators manage links and replicators.";

static TABLE: LazyLock<Table> = LazyLock::new(|| {
    let mut table = Table(Vec::new());
    table.add_server();
    table.add_project();
    table.add_instances_and_volumes();
    table.add_single_objects();
    table.add_unused();
    table
});

impl Entitlement {
    /// The entitlement on the server that allows everything.
    pub const ADMIN: &str = "admin";
    /// The entitlement on a project that restricted certificates have.
    pub const OPERATOR: &str = "operator";

    /// Returns the entitlements for one kind of object.
    pub fn of(kind: EntityType) -> impl Iterator<Item = &'static Self> {
        TABLE.0.iter().filter(move |entitlement| entitlement.kind == kind)
    }

    /// Returns the entitlement with this name.
    ///
    /// # Errors
    /// Objects of this kind have no such entitlement.
    pub fn find(kind: EntityType, name: &str) -> Result<&'static Self, InvalidPermission> {
        let found = Self::of(kind).find(|entitlement| entitlement.name == name);
        found.ok_or_else(|| InvalidPermission::Entitlement { kind, name: name.to_owned() })
    }

    /// Returns whether the entitlement includes a right.
    pub fn allows(&self, right: Right) -> bool {
        self.rights.contains(&right) || (self.name == Self::ADMIN && right.action.is_for_clients())
    }
}

struct Table(Vec<Entitlement>);

impl Table {
    fn add_server(&mut self) {
        let people = [Identity, Group, IdentityProviderGroup];
        let viewer = [
            on(Server, OBSERVE),
            on(Server, &[ViewWarnings, ViewPermissions, ViewInterfaces]),
            on(Project, OBSERVE),
            EntityType::ALL.into_iter().flat_map(view).collect(),
        ];
        let permissions = [people.map(manage).concat(), on(Server, &[ViewPermissions])];

        self.add(Server, Entitlement::ADMIN, "Do everything.", &[]);
        self.add(Server, "viewer", "View everything except files and secrets.", &viewer);
        self.add(
            Server,
            "can_edit",
            "Configure the server, its members and cluster groups.",
            &[on(Server, EDIT)],
        );
        self.add(
            Server,
            "permission_manager",
            "Manage identities, groups and permissions.",
            &permissions,
        );
        self.add(Server, "storage_pool_manager", "Manage storage pools.", &[manage(StoragePool)]);
        self.add(
            Server,
            "project_manager",
            "Manage all projects and their contents.",
            &[manage(Project), operate_project()],
        );
        self.add(Server, "can_create_projects", "Create projects.", &[create(Project)]);
        self.add(
            Server,
            "can_view_projects",
            "View all projects and their contents.",
            &[view_project()],
        );
        self.add(
            Server,
            "can_edit_projects",
            "Edit all projects, and manage their contents.",
            &[on(Project, EDIT), operate_project()],
        );
        self.add(Server, "can_delete_projects", "Delete projects.", &[on(Project, &[Delete])]);
        self.add(
            Server,
            "can_view_metrics",
            "Read all metrics.",
            &[on(Server, &[ReadMetrics]), on(Project, &[ReadMetrics])],
        );

        for (name, action, description) in [
            (
                "can_view_permissions",
                ViewPermissions,
                "List all possible permissions, which names every object.",
            ),
            ("can_view_events", ViewEvents, "Receive the events that belong to no project."),
            (
                "can_view_operations",
                ViewOperations,
                "View the operations that belong to no project.",
            ),
            (
                "can_view_resources",
                View,
                "View the capacity of members and pools, as every identity may.",
            ),
            ("can_view_warnings", ViewWarnings, "View warnings."),
            ("can_view_unmanaged_networks", ViewInterfaces, "List the interfaces of the hosts."),
            (
                "can_override_cluster_target_restriction",
                OverrideTarget,
                "Choose members in spite of restricted.cluster.target.",
            ),
        ] {
            self.add(Server, name, description, &[on(Server, &[action])]);
        }

        for kind in people.into_iter().chain([StoragePool]) {
            self.add_collection(Server, kind);
        }
    }

    fn add_project(&mut self) {
        self.add(
            Project,
            Entitlement::OPERATOR,
            "Manage everything in the project, but not its own keys.",
            &[operate_project()],
        );
        self.add(
            Project,
            "viewer",
            "View everything in the project except files and secrets.",
            &[view_project()],
        );
        self.add(
            Project,
            "can_operate_instances",
            "Start, stop, use and back up instances.",
            &[operate_instances()],
        );

        for (name, action, description) in [
            ("can_view_events", ViewEvents, "Receive the events of the project."),
            ("can_view_operations", ViewOperations, "View the operations of the project."),
            ("can_view_metrics", ReadMetrics, "Read the metrics of the project's instances."),
        ] {
            self.add(Project, name, description, &[on(Project, &[action])]);
        }

        for kind in contents() {
            let description = format!("Manage {}.", words(&plural(kind)));
            self.add(Project, &format!("{kind}_manager"), &description, &[manage(kind)]);
            self.add_collection(Project, kind);
        }
    }

    fn add_instances_and_volumes(&mut self) {
        self.add(
            Instance,
            "user",
            "Use the instance's files, terminals and console.",
            &[on(Instance, USE)],
        );
        self.add(
            Instance,
            "operator",
            "Start, stop, use and back up the instance.",
            &[operate_instances()],
        );

        for (name, action, description) in [
            ("can_update_state", UpdateState, "Start, stop and pause the instance."),
            ("can_access_files", AccessFiles, "Read and write files."),
            ("can_connect_sftp", ConnectSftp, "Read and write files with SFTP."),
            ("can_access_console", AccessConsole, "Use the console and the screen."),
            ("can_exec", Exec, "Run programs."),
        ] {
            self.add(Instance, name, description, &[on(Instance, &[action])]);
        }

        for kind in [Instance, StorageVolume] {
            self.add(
                kind,
                "can_manage_snapshots",
                "Create, rename and delete snapshots.",
                &[on(kind, &[ManageSnapshots])],
            );
            self.add(
                kind,
                "can_manage_backups",
                "Export, copy and back up all data.",
                &[on(kind, &[ViewSecrets, ManageBackups])],
            );
        }
    }

    fn add_single_objects(&mut self) {
        for kind in EntityType::ALL.into_iter().filter(|kind| *kind != Server) {
            self.add_verbs(kind, kind, "", &format!("the {}", words(kind.name())));
        }
    }

    /// Adds the entitlements that only have an effect in LXD, so that its groups can be applied unchanged.
    fn add_unused(&mut self) {
        for (kind, objects, description) in [
            (Project, "storage_buckets", UNUSED),
            (Project, "replicators", RESERVED),
            (Server, "cluster_links", RESERVED),
            (Server, "image_registries", UNUSED),
        ] {
            for verb in VERBS {
                self.add(kind, &format!("can_{verb}_{objects}"), description, &[]);
            }
        }

        self.add(Project, "storage_bucket_manager", UNUSED, &[]);
        self.add(Project, "replicator_manager", RESERVED, &[]);
        self.add(Instance, "can_connect_nbd", UNUSED, &[]);
        self.add(StorageVolume, "can_connect_nbd", UNUSED, &[]);
    }

    /// Adds the entitlements for all objects of one kind in a container.
    fn add_collection(&mut self, container: EntityType, kind: EntityType) {
        let plural = plural(kind);
        let objects = words(&plural);
        self.add(
            container,
            &format!("can_create_{plural}"),
            &format!("Create {objects}."),
            &[create(kind)],
        );
        self.add_verbs(container, kind, &format!("_{plural}"), &objects);
    }

    fn add_verbs(&mut self, container: EntityType, kind: EntityType, suffix: &str, objects: &str) {
        // All identities see the pools.
        if kind != StoragePool {
            self.add(
                container,
                &format!("can_view{suffix}"),
                &format!("View {objects}."),
                &[view(kind)],
            );
        }
        self.add(
            container,
            &format!("can_edit{suffix}"),
            &format!("Edit {objects}."),
            &[on(kind, EDIT)],
        );
        self.add(
            container,
            &format!("can_delete{suffix}"),
            &format!("Delete {objects}."),
            &[on(kind, &[Delete])],
        );
    }

    fn add(&mut self, kind: EntityType, name: &str, description: &str, rights: &[Vec<Right>]) {
        self.0.push(Entitlement {
            kind,
            name: name.to_owned(),
            description: description.to_owned(),
            rights: rights.concat(),
        });
    }
}

/// Returns the rights for some actions, each of which includes viewing its object.
fn on(kind: EntityType, actions: &[Action]) -> Vec<Right> {
    [View].iter().chain(actions).map(|&action| Right { kind, action }).collect()
}

fn view(kind: EntityType) -> Vec<Right> {
    on(kind, &[])
}

fn create(kind: EntityType) -> Vec<Right> {
    let mut rights = vec![Right { kind, action: Create }];
    if kind == Instance {
        // Clients read these before they create an instance, which then contains their data.
        rights.extend([Image, ImageAlias, Profile].map(|kind| on(kind, &[ViewSecrets])).concat());
    }
    rights
}

fn manage(kind: EntityType) -> Vec<Right> {
    let special = match kind {
        Instance => operate_instances(),
        StorageVolume => on(kind, PRESERVE),
        _ => Vec::new(),
    };
    [create(kind), on(kind, EDIT), on(kind, &[Delete]), special].concat()
}

fn operate_instances() -> Vec<Right> {
    on(Instance, &[USE, PRESERVE, &[UpdateState]].concat())
}

fn view_project() -> Vec<Right> {
    [on(Project, OBSERVE), contents().flat_map(view).collect()].concat()
}

fn operate_project() -> Vec<Right> {
    [on(Project, OBSERVE), on(Project, &[Operate]), contents().flat_map(manage).collect()].concat()
}

fn contents() -> impl Iterator<Item = EntityType> {
    EntityType::ALL.into_iter().filter(|kind| kind.is_in_project())
}

fn plural(kind: EntityType) -> String {
    match kind {
        Identity => "identities".to_owned(),
        ImageAlias => "image_aliases".to_owned(),
        _ => format!("{kind}s"),
    }
}

fn words(name: &str) -> String {
    name.replace('_', " ").replace("acl", "ACL")
}

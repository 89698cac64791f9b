//! Groups, their permissions and identities. They are restored last, because a permission needs its object.

use super::data::{Data, Source, Volume};
use super::existing;
use super::planner::{Planner, label};
use lxd_member::db::inventory::{Kind, Object, Objects};
use serde_json::json;
use shared_api::auth::{AuthMethod, EntityType, Object as Entity, Permission};
use shared_api::projects::DEFAULT;

/// The kinds of objects that this module restores.
pub(super) const KINDS: [Kind; 3] = [Kind::AuthGroup, Kind::ProviderGroup, Kind::Identity];
const PERMISSIONS: &str = "permissions";
const DESCRIPTION: &str = "description";
/// The end of the description of a group that waits for its permissions. A repeated restore changes no other group.
const UNFINISHED: &str = " (permissions not restored yet)";

/// Adds the steps for the missing groups, permissions and identities.
pub(super) fn restore(planner: &mut Planner<'_>, saved: &Objects, data: &Data<'_>) {
    let all = |kind| saved.values().filter(move |object| object.kind == kind);

    // Permissions can name other groups, so all are created without any.
    for group in all(Kind::AuthGroup) {
        if !planner.future.contains_key(&group.id()) {
            let mut new = with_permissions(group, &[]);
            if !permissions(group).is_empty() {
                new.fields[DESCRIPTION] = json!([group.text(DESCRIPTION), UNFINISHED].concat());
            }
            planner.store("Create", new);
        }
    }
    all(Kind::ProviderGroup).for_each(|mapping| create(planner, mapping));
    all(Kind::AuthGroup).for_each(|group| grant(planner, group, data));

    restore_identities(planner, all(Kind::Identity));
}

fn restore_identities<'a>(planner: &mut Planner<'_>, saved: impl Iterator<Item = &'a Object>) {
    for identity in saved {
        let is_missing = !planner.future.contains_key(&identity.id());
        let groups = Vec::from_iter(identity.names("groups")).join(", ");

        if is_missing && identity.parent == AuthMethod::Oidc.name() {
            // A login creates the identity, but only with the groups that the identity provider maps to.
            if !groups.is_empty() {
                planner.note(format!(
                    "After the next login of {}, add it to: {groups}",
                    label(identity)
                ));
            }
        } else {
            create(planner, identity);
            if is_missing && identity.parent == AuthMethod::Bearer.name() {
                planner.note(format!("Issue a new token for {}", label(identity)));
            }
        }
    }
}

/// Creates an object, or notes the differences of the present one.
fn create(planner: &mut Planner<'_>, saved: &Object) {
    match planner.future.get(&saved.id()).cloned() {
        Some(present) => existing::note_differences(planner, &present, saved),
        None => planner.store("Create", saved.clone()),
    }
}

/// Gives a new or unfinished group those of its saved permissions whose objects will exist.
fn grant(planner: &mut Planner<'_>, saved: &Object, data: &Data<'_>) {
    let mut granted = Vec::new();
    let mut lost = Vec::new();
    for permission in permissions(saved) {
        match locate(planner, data, Entity::containing(&permission.url)) {
            Some(entity) => granted.push(Permission { url: entity.url(), ..permission }),
            None => lost.push(format!("{} on {}", permission.entitlement, permission.url)),
        }
    }
    if !lost.is_empty() {
        let name = label(saved);
        planner.note(format!(
            "Left out permissions of {name} on missing objects: {}",
            lost.join(", ")
        ));
    }

    let Some(present) = planner.future.get(&saved.id()).cloned() else { return };
    let mut wanted = with_permissions(&present, &granted);
    if let Some(description) = present.text(DESCRIPTION).strip_suffix(UNFINISHED)
        && permissions(&present).is_empty()
        && !granted.is_empty()
    {
        wanted.fields[DESCRIPTION] = json!(description);
        planner.store("Set the permissions of", wanted);
    } else {
        existing::note_differences(planner, &present, &wanted);
    }
}

/// Returns the object of a saved permission in this cluster. An unrelated instance with its name does not count.
fn locate(planner: &Planner<'_>, data: &Data<'_>, entity: Entity) -> Option<Entity> {
    let Entity { project, name, .. } = &entity;
    let in_project = |kind| Object::named(kind, project, name).id();
    let of_networks =
        |kind: Kind| if project == DEFAULT { kind.id(name) } else { in_project(kind) };

    let id = match entity.kind {
        EntityType::Server => return Some(entity),
        EntityType::Identity | EntityType::Image | EntityType::ImageAlias => return None,
        EntityType::Instance => {
            let id = in_project(Kind::Instance);
            let is_saved = data.instances.iter().any(|instance| instance.object.id() == id);
            return (is_saved && !planner.left_out.contains(&id)).then_some(entity);
        }
        EntityType::StorageVolume => return locate_volume(planner, data, &entity),
        EntityType::Certificate => Kind::Certificate.id(name),
        EntityType::Group => Kind::AuthGroup.id(name),
        EntityType::IdentityProviderGroup => Kind::ProviderGroup.id(name),
        EntityType::Network => of_networks(Kind::Network),
        EntityType::NetworkAcl => of_networks(Kind::Acl),
        EntityType::NetworkZone => Kind::Zone.id(name),
        EntityType::PlacementGroup => in_project(Kind::PlacementGroup),
        EntityType::Profile => in_project(Kind::Profile),
        EntityType::Project => Kind::Project.id(name),
        EntityType::StoragePool => Kind::Pool.id(name),
    };
    planner.future.contains_key(&id).then_some(entity)
}

/// Returns a volume in its new pool and under its new name.
fn locate_volume(planner: &Planner<'_>, data: &Data<'_>, saved: &Entity) -> Option<Entity> {
    let entity = |volume: &Object| Entity::volume(&volume.project, &volume.parent, &volume.name);
    let is_restored = |source: &Source<'_>| match source {
        Source::Own(_) => true,
        Source::Instance(index) => !planner.left_out.contains(&data.instances[*index].object.id()),
    };

    let Volume { object, sources, .. } = data
        .volumes
        .iter()
        .find(|volume| saved.contains(&entity(&volume.former).at(&volume.former.member)))?;
    let location = if saved.location.is_empty() { "" } else { &object.member };
    sources.iter().any(is_restored).then(|| entity(object).at(location))
}

fn permissions(group: &Object) -> Vec<Permission> {
    serde_json::from_value(group.fields[PERMISSIONS].clone()).unwrap_or_default()
}

fn with_permissions(group: &Object, permissions: &[Permission]) -> Object {
    let mut changed = group.clone();
    changed.fields[PERMISSIONS] = json!(permissions);
    changed
}

//! The rights that follow from the permissions of a client.

use std::fmt;
use std::sync::Arc;

use shared_api::auth::{Action, Entitlement, EntityType, Object, Permission, Right};
use shared_api::projects::DEFAULT;

/// A permission whose object exists.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Grant {
    pub object: Object,
    pub entitlement: &'static Entitlement,
}

/// All permissions of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Rights(Arc<[Grant]>);

impl Grant {
    /// Returns the permission as the API shows it.
    pub fn permission(&self) -> Permission {
        Permission {
            entity_type: self.object.kind.to_string(),
            url: self.object.url(),
            entitlement: self.entitlement.name.clone(),
        }
    }

    /// Returns the smallest permission that allows an action: on the object, or else on its project or the server.
    pub(super) fn narrowest(action: Action, object: &Object) -> Option<Self> {
        let named = (!object.name.is_empty()).then(|| object.clone());
        let project = Object::global(EntityType::Project, &object.project);
        let project = object.kind.is_in_project().then_some(project);

        named.into_iter().chain(project).chain([Object::server()]).find_map(|place| {
            let all = Entitlement::of(place.kind);
            let all = all.map(|entitlement| Self { object: place.clone(), entitlement });
            all.filter(|grant| grant.allows(action, object)).min_by_key(
                |Self { entitlement, .. }| {
                    (entitlement.name == Entitlement::ADMIN, entitlement.rights.len())
                },
            )
        })
    }

    fn built_in(object: Object, name: &str) -> Self {
        let entitlement = Entitlement::find(object.kind, name).expect("the table has it");
        Self { object, entitlement }
    }

    fn allows(&self, action: Action, object: &Object) -> bool {
        // A client needs to see a project in order to use anything in it.
        if action == Action::View
            && object.kind == EntityType::Project
            && object.contains(&self.object)
        {
            return true;
        }

        let is_reserved = self.entitlement.name == Entitlement::OPERATOR
            && action != Action::View
            && is_of_hosts(object);
        !is_reserved
            && self.object.contains(object)
            && self.entitlement.allows(Right { kind: object.kind, action })
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Object { kind, project, name, .. } = &self.object;
        write!(formatter, "entitlement \"{}\" on ", self.entitlement.name)?;
        match kind {
            EntityType::Server => write!(formatter, "the server"),
            _ if project.is_empty() => write!(formatter, "{kind} \"{name}\""),
            _ => write!(formatter, "{kind} \"{name}\" in project \"{project}\""),
        }
    }
}

impl Rights {
    /// Returns the rights of the unix socket and of unrestricted certificates.
    pub fn of_admin() -> Self {
        Self::from_iter([Grant::built_in(Object::server(), Entitlement::ADMIN)])
    }

    /// Returns the rights of a certificate that is restricted to these projects.
    pub fn of_operator(projects: &[String]) -> Self {
        let projects = projects.iter().map(|name| Object::global(EntityType::Project, name));
        projects.map(|project| Grant::built_in(project, Entitlement::OPERATOR)).collect()
    }

    pub fn grants(&self) -> &[Grant] {
        &self.0
    }

    /// Returns whether the permissions allow an action.
    pub fn allow(&self, action: Action, object: &Object) -> bool {
        let is_common = matches!(object.kind, EntityType::Server | EntityType::StoragePool);
        (is_common && action == Action::View)
            || self.0.iter().any(|grant| grant.allows(action, object))
    }
}

impl FromIterator<Grant> for Rights {
    fn from_iter<I: IntoIterator<Item = Grant>>(grants: I) -> Self {
        Self(grants.into_iter().collect())
    }
}

/// Returns whether an object configures the hosts for all projects. The operator of a project may only view it.
fn is_of_hosts(object: &Object) -> bool {
    match object.kind {
        EntityType::Network | EntityType::NetworkAcl => object.project == DEFAULT,
        kind => kind == EntityType::NetworkZone,
    }
}

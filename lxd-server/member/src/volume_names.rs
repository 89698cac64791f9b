//! The names that the volumes of the database have in storage pools.

use crate::db::tables::volumes::{self, Kind};
use crate::error::Result;
use base::id::MemberId;
use host_system::volume::Volume;
use shared_api::projects;

/// Returns the volume of an instance.
pub fn instance_volume(project: &str, name: &str) -> Volume {
    Volume::Instance(match project {
        projects::DEFAULT => name.to_owned(),
        _ => format!("{project}_{name}"),
    })
}

impl volumes::Volume {
    /// Returns the volume for its host.
    pub fn on_host(&self) -> Volume {
        match self.kind {
            // With its name, it could collide with a volume that another member has not finished renaming.
            Kind::Custom if self.is_shared => Volume::custom(&self.project, &self.id.to_string()),
            Kind::Container | Kind::Custom => self.full_name().on_host(),
        }
    }

    /// Returns the volume for the host of any member, which may have a copy of an ISO volume.
    pub fn stored_on(&self, node: MemberId) -> Volume {
        if self.is_iso && self.node != node { Volume::iso_copy(self.id) } else { self.on_host() }
    }
}

impl volumes::Name {
    /// Returns the first one of `NAME`, `NAME-replica`, `NAME-replica2` … that is not taken.
    pub fn or_free(&self, mut is_taken: impl FnMut(&str) -> Result<bool>) -> Result<Self> {
        // The name of an instance has at most 63 characters.
        let stem = format!("{:.50}-replica", self.name);
        let mut name = self.name.clone();
        let mut number = 1;
        while is_taken(&name)? {
            name = if number == 1 { stem.clone() } else { format!("{stem}{number}") };
            number += 1;
        }
        Ok(Self { name, ..self.clone() })
    }

    /// Returns the volume for its host.
    pub fn on_host(&self) -> Volume {
        match self.kind {
            Kind::Container => instance_volume(&self.project, &self.name),
            Kind::Custom => Volume::custom(&self.project, &self.name),
        }
    }
}

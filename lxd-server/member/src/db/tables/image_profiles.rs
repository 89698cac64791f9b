//! The profiles of images (`images_profiles`), for each project with its own profiles.

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::ProjectId;
use std::collections::BTreeMap;

/// Returns the stored lists of a project by the id of their image.
pub fn all(tx: &mut Tx<'_>, project: ProjectId) -> Result<BTreeMap<i64, Vec<String>>> {
    let query =
        "SELECT image_id, name FROM images_profiles LEFT JOIN profiles ON profiles.id = profile_id
        WHERE images_profiles.project_id = ? ORDER BY image_id, apply_order";
    let rows: Vec<(i64, Option<String>)> =
        tx.fetch_all(sqlx::query_as(query).bind(project)).context("read the profiles of images")?;
    let mut lists: BTreeMap<i64, Vec<String>> = BTreeMap::new();
    for (image, name) in rows {
        lists.entry(image).or_default().extend(name);
    }
    Ok(lists)
}

/// Stores the list of an image that has none.
pub fn insert(tx: &mut Tx<'_>, image: i64, project: ProjectId, profiles: &[i64]) -> Result<()> {
    let rows = profiles.iter().copied().map(Some).chain(profiles.is_empty().then_some(None));
    for (order, profile) in (0i64..).zip(rows) {
        let insert = "INSERT INTO images_profiles (image_id, project_id, apply_order, profile_id)
            VALUES (?, ?, ?, ?)";
        let insert = sqlx::query(insert).bind(image).bind(project).bind(order).bind(profile);
        tx.execute(insert).context("store the profiles of the image")?;
    }
    Ok(())
}

/// Deletes the list of an image.
pub fn delete(tx: &mut Tx<'_>, image: i64, project: ProjectId) -> Result<()> {
    let delete = sqlx::query("DELETE FROM images_profiles WHERE image_id = ? AND project_id = ?");
    tx.execute(delete.bind(image).bind(project))
        .context("delete the profiles of the image")
        .map(drop)
}

/// Gives the lists of an image to the newer one that replaces it.
pub fn hand_over(tx: &mut Tx<'_>, old: i64, new: i64) -> Result<()> {
    let delete = sqlx::query("DELETE FROM images_profiles WHERE image_id = ?").bind(new);
    tx.execute(delete).context("delete the profiles of the new image")?;
    let update = sqlx::query("UPDATE images_profiles SET image_id = ? WHERE image_id = ?");
    tx.execute(update.bind(new).bind(old)).context("move the profiles of the image").map(drop)
}

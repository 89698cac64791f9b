//! Images (`images`), their aliases (`images_aliases`) and the members that have their files (`images_nodes`).

use crate::db::Tx;
use crate::db::tables::{insert_keys, json};
use crate::error::{Error, ErrorContext, Result};
use base::id::{MemberId, ProjectId};
use replicated_sqlite::SqliteRow;
use serde::Deserialize;
use shared_api::config::Map;
use shared_api::instances::InstanceKind;
use sqlx::{AssertSqlSafe, Row};
use std::collections::{BTreeMap, BTreeSet};

/// An image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Image {
    pub id: i64,
    /// SHA-256 over its files, in hex.
    pub fingerprint: String,
    pub kind: InstanceKind,
    pub filename: String,
    /// Bytes of all files.
    pub size: i64,
    /// Whether clients that are not trusted may read it.
    pub public: bool,
    /// Whether it was downloaded for an instance.
    pub cached: bool,
    pub auto_update: bool,
    /// LXD's id of the architecture.
    pub architecture: i64,
    /// RFC 3339, as the other dates, or empty for never.
    pub created: String,
    pub expires: String,
    pub uploaded: String,
    pub last_used: String,
    pub properties: Map,
    pub aliases: Vec<Alias>,
    pub source: Option<Source>,
}

/// An alias of an image.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct Alias {
    pub name: String,
    pub description: String,
    /// Fingerprint of the image.
    pub fingerprint: String,
    /// Type of the image.
    pub kind: InstanceKind,
}

/// The server that an image was downloaded from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct Source {
    pub server: String,
    pub protocol: String,
    pub certificate: String,
    pub alias: String,
}

const SELECT: &str = "
SELECT id, fingerprint, filename, size, public, cached, auto_update, architecture, creation_date, expiry_date,
    upload_date, last_use_date,
    (SELECT json_group_object(key, value) FROM images_properties WHERE image_id = images.id),
    (SELECT json_group_array(json_object('name', name, 'description', description, 'fingerprint', fingerprint,
        'kind', iif(images.type = 1, 'virtual-machine', 'container')) ORDER BY name)
    FROM images_aliases WHERE image_id = images.id),
    (SELECT json_object('server', server, 'protocol', protocol, 'certificate', certificate, 'alias', alias)
    FROM images_source WHERE image_id = images.id),
    type
FROM images";

/// Returns the images of a project, sorted by fingerprint.
pub fn list(tx: &mut Tx<'_>, project: ProjectId) -> Result<Vec<Image>> {
    let query = format!("{SELECT} WHERE project_id = ? ORDER BY fingerprint");
    let rows = tx.fetch_all(sqlx::query(AssertSqlSafe(query)).bind(project));
    rows.context("read the images")?.iter().map(image).collect()
}

/// Returns the images of a project whose fingerprints begin with `prefix`, but no more than two.
pub fn by_prefix(tx: &mut Tx<'_>, project: ProjectId, prefix: &str) -> Result<Vec<Image>> {
    let query = format!(
        "{SELECT} WHERE project_id = ? AND substr(fingerprint, 1, length(?2)) = ?2 LIMIT 2"
    );
    let rows = tx.fetch_all(sqlx::query(AssertSqlSafe(query)).bind(project).bind(prefix));
    rows.context("read the image")?.iter().map(image).collect()
}

/// Returns the images that were downloaded from a server by an alias, the newest first.
pub fn by_source(tx: &mut Tx<'_>, project: ProjectId, source: &Source) -> Result<Vec<Image>> {
    let query = format!(
        "{SELECT} WHERE project_id = ?
            AND id IN (SELECT image_id FROM images_source WHERE server = ? AND alias = ?)
        ORDER BY upload_date DESC"
    );
    let query = sqlx::query(AssertSqlSafe(query)).bind(project);
    let rows = tx.fetch_all(query.bind(&source.server).bind(&source.alias));
    rows.context("find the image of a server")?.iter().map(image).collect()
}

/// Stores a new image with its properties, aliases and source.
///
/// # Errors
/// The project has the image, or one of the aliases.
pub fn insert(tx: &mut Tx<'_>, project: ProjectId, new: &Image) -> Result<()> {
    let insert = "INSERT INTO images (id, project_id, fingerprint, filename, size, public, cached, auto_update,
            architecture, creation_date, expiry_date, upload_date, last_use_date)
        VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT (project_id, fingerprint) DO NOTHING";
    let insert = sqlx::query(insert)
        .bind(new.id)
        .bind(project)
        .bind(&new.fingerprint)
        .bind(&new.filename)
        .bind(new.size)
        .bind(new.public)
        .bind(new.cached)
        .bind(new.auto_update)
        .bind(new.architecture)
        .bind(&new.created)
        .bind(&new.expires)
        .bind(&new.uploaded)
        .bind(&new.last_used);
    if tx.execute(insert).context("insert the image")?.rows_affected() == 0 {
        return Err(Error::conflict("Image with same fingerprint already exists"));
    }

    // The former schema lacks the column.
    if new.kind != InstanceKind::default() {
        let update = sqlx::query("UPDATE images SET type = ? WHERE id = ?");
        tx.execute(update.bind(new.kind as i64).bind(new.id)).context("store the type")?;
    }

    insert_properties(tx, new.id, &new.properties)?;
    for (position, alias) in (0i64..).zip(&new.aliases) {
        insert_alias(tx, project, new.id + position, new.id, alias)?;
    }
    new.source.as_ref().map_or(Ok(()), |source| set_source(tx, new.id, source))
}

/// Stores the server that an image was downloaded from.
pub fn set_source(tx: &mut Tx<'_>, image: i64, source: &Source) -> Result<()> {
    let insert = "REPLACE INTO images_source (image_id, server, protocol, certificate, alias) VALUES (?, ?, ?, ?, ?)";
    let insert = sqlx::query(insert)
        .bind(image)
        .bind(&source.server)
        .bind(&source.protocol)
        .bind(&source.certificate)
        .bind(&source.alias);
    tx.execute(insert).context("insert the source of the image").map(drop)
}

/// Replaces the properties of an image, and whether it is public and updated automatically.
pub fn update(tx: &mut Tx<'_>, changed: &Image) -> Result<()> {
    let update =
        "UPDATE images SET public = ?, cached = ?, auto_update = ?, expiry_date = ? WHERE id = ?";
    let update = sqlx::query(update).bind(changed.public).bind(changed.cached);
    let update = update.bind(changed.auto_update);
    tx.execute(update.bind(&changed.expires).bind(changed.id)).context("update the image")?;
    let delete = sqlx::query("DELETE FROM images_properties WHERE image_id = ?").bind(changed.id);
    tx.execute(delete).context("delete the old properties")?;
    insert_properties(tx, changed.id, &changed.properties)
}

/// Gives the aliases and settings of an image to a newer one, which replaces it.
pub fn replace(tx: &mut Tx<'_>, project: ProjectId, old: &Image, new: &str) -> Result<()> {
    let update = "UPDATE images SET public = ?, cached = ?, auto_update = ?
        WHERE project_id = ? AND fingerprint = ?";
    let update = sqlx::query(update).bind(old.public).bind(old.cached).bind(old.auto_update);
    tx.execute(update.bind(project).bind(new)).context("update the new image")?;
    let update = "UPDATE images_aliases
        SET image_id = (SELECT id FROM images WHERE project_id = ? AND fingerprint = ?)
        WHERE image_id = ?";
    let update = sqlx::query(update).bind(project).bind(new).bind(old.id);
    tx.execute(update).context("move the aliases").map(drop)
}

/// Records that an instance was created from an image.
pub fn set_last_used(tx: &mut Tx<'_>, fingerprint: &str, time: &str) -> Result<()> {
    let update = "UPDATE images SET last_use_date = ? WHERE fingerprint = ?";
    tx.execute(sqlx::query(update).bind(time).bind(fingerprint))
        .context("record the use of the image")
        .map(drop)
}

/// Deletes an image with its aliases. Returns whether no other project has it, so that its files can be deleted.
pub fn delete(tx: &mut Tx<'_>, image: &Image) -> Result<bool> {
    tx.execute(sqlx::query("DELETE FROM images WHERE id = ?").bind(image.id))
        .context("delete the image")?;
    if is_used(tx, &image.fingerprint)? {
        return Ok(false);
    }
    let delete = sqlx::query("DELETE FROM images_nodes WHERE fingerprint = ?");
    tx.execute(delete.bind(&image.fingerprint)).context("delete the locations of the image")?;
    Ok(true)
}

/// Returns whether any project has the image.
pub fn is_used(tx: &mut Tx<'_>, fingerprint: &str) -> Result<bool> {
    let query = sqlx::query_scalar("SELECT count(*) FROM images WHERE fingerprint = ?");
    let count: i64 = tx.fetch_one(query.bind(fingerprint)).context("find the image")?;
    Ok(count > 0)
}

/// Returns the members that have the files of an image or are downloading them, by node id. The value says whether the
/// files are complete.
pub fn members(tx: &mut Tx<'_>, fingerprint: &str) -> Result<BTreeMap<MemberId, bool>> {
    let query = sqlx::query_as("SELECT node_id, state FROM images_nodes WHERE fingerprint = ?");
    let rows: Vec<(MemberId, i64)> =
        tx.fetch_all(query.bind(fingerprint)).context("locate the image")?;
    Ok(rows.into_iter().map(|(id, state)| (id, state == 1)).collect())
}

/// Returns all images by fingerprint, with the members that have the files or are downloading them.
pub fn all_members(tx: &mut Tx<'_>) -> Result<BTreeMap<String, BTreeSet<MemberId>>> {
    let query =
        "SELECT DISTINCT fingerprint, node_id FROM images JOIN images_nodes USING (fingerprint)";
    let rows: Vec<(String, MemberId)> =
        tx.fetch_all(sqlx::query_as(query)).context("locate the images")?;
    let mut images: BTreeMap<String, BTreeSet<MemberId>> = BTreeMap::new();
    for (fingerprint, node) in rows {
        images.entry(fingerprint).or_default().insert(node);
    }
    Ok(images)
}

/// An image whose files no online member has.
pub struct Unavailable {
    pub project: String,
    pub fingerprint: String,
}

/// Returns the images of all projects whose files no online member has.
pub fn without_files(tx: &mut Tx<'_>) -> Result<Vec<Unavailable>> {
    let query =
        "SELECT projects.name, fingerprint FROM images JOIN projects ON projects.id = project_id
        WHERE fingerprint NOT IN
            (SELECT fingerprint FROM images_nodes JOIN nodes ON nodes.id = node_id
            WHERE images_nodes.state = 1 AND online)
        ORDER BY fingerprint, projects.name";
    let rows = tx.fetch_all(sqlx::query(query)).context("look for images without files")?;
    Ok(rows
        .iter()
        .map(|row| Unavailable { project: row.get(0), fingerprint: row.get(1) })
        .collect())
}

/// Records that a member has the files of an image, or that it is downloading them.
pub fn set_member(
    tx: &mut Tx<'_>,
    fingerprint: &str,
    node: MemberId,
    complete: bool,
) -> Result<()> {
    let write = "REPLACE INTO images_nodes (fingerprint, node_id, state) VALUES (?, ?, ?)";
    tx.execute(sqlx::query(write).bind(fingerprint).bind(node).bind(complete))
        .context("record the location of the image")
        .map(drop)
}

/// Records that a member does not have the files of an image.
pub fn forget_member(tx: &mut Tx<'_>, fingerprint: &str, node: MemberId) -> Result<()> {
    let delete = sqlx::query("DELETE FROM images_nodes WHERE fingerprint = ? AND node_id = ?");
    tx.execute(delete.bind(fingerprint).bind(node))
        .context("delete the location of the image")
        .map(drop)
}

/// Records that the downloads of a member have ended without a result: that of one image, or of all.
pub fn forget_downloads(tx: &mut Tx<'_>, node: MemberId, fingerprint: Option<&str>) -> Result<()> {
    let delete = "DELETE FROM images_nodes
        WHERE node_id = ? AND state = 0 AND fingerprint = ifnull(?, fingerprint)";
    tx.execute(sqlx::query(delete).bind(node).bind(fingerprint))
        .context("delete the location of the image")
        .map(drop)
}

/// Returns the aliases of a project, sorted by name.
pub fn aliases(tx: &mut Tx<'_>, project: ProjectId) -> Result<Vec<Alias>> {
    let query = "SELECT images_aliases.name, images_aliases.description, fingerprint, images.type
        FROM images_aliases JOIN images ON images.id = image_id
        WHERE images_aliases.project_id = ? ORDER BY images_aliases.name";
    let rows: Vec<(String, String, String, i64)> =
        tx.fetch_all(sqlx::query_as(query).bind(project)).context("read the aliases")?;
    let alias = |(name, description, fingerprint, kind)| Alias {
        name,
        description,
        fingerprint,
        kind: InstanceKind::from_number(kind),
    };
    Ok(rows.into_iter().map(alias).collect())
}

/// Returns an alias.
pub fn alias(tx: &mut Tx<'_>, project: ProjectId, name: &str) -> Result<Option<Alias>> {
    Ok(aliases(tx, project)?.into_iter().find(|alias| alias.name == name))
}

/// Stores a new alias of an image.
///
/// # Errors
/// The project has the alias.
pub fn insert_alias(
    tx: &mut Tx<'_>,
    project: ProjectId,
    id: i64,
    image: i64,
    alias: &Alias,
) -> Result<()> {
    let insert = "INSERT INTO images_aliases (id, project_id, name, image_id, description)
        VALUES (?, ?, ?, ?, ?) ON CONFLICT (project_id, name) DO NOTHING";
    let insert = sqlx::query(insert).bind(id).bind(project).bind(&alias.name);
    let insert = insert.bind(image).bind(&alias.description);
    if tx.execute(insert).context("insert the alias")?.rows_affected() == 0 {
        return Err(Error::conflict(format_args!("Alias \"{}\" already exists", alias.name)));
    }
    Ok(())
}

/// Deletes an alias, and returns its id. A replacement with that id keeps the permissions on the alias.
///
/// # Errors
/// Not found if the alias does not exist.
pub fn delete_alias(tx: &mut Tx<'_>, project: ProjectId, name: &str) -> Result<i64> {
    let delete = "DELETE FROM images_aliases WHERE project_id = ? AND name = ? RETURNING id";
    let id = tx.fetch_optional(sqlx::query_scalar(delete).bind(project).bind(name));
    id.context("delete the alias")?.ok_or_else(|| Error::not_found("Image alias not found"))
}

fn insert_properties(tx: &mut Tx<'_>, image: i64, properties: &Map) -> Result<()> {
    let rows: Vec<_> =
        properties.iter().map(|(key, value)| (image, key.as_str(), value.as_str())).collect();
    insert_keys(tx, "images_properties (image_id, key, value)", &rows)
}

fn image(row: &SqliteRow) -> Result<Image> {
    let has_source: Option<&str> = row.try_get(14).context("read a column")?;
    Ok(Image {
        id: row.get(0),
        fingerprint: row.get(1),
        kind: InstanceKind::from_number(row.get(15)),
        filename: row.get(2),
        size: row.get(3),
        public: row.get(4),
        cached: row.get(5),
        auto_update: row.get(6),
        architecture: row.get(7),
        created: row.get(8),
        expires: row.get(9),
        uploaded: row.get(10),
        last_used: row.get(11),
        properties: json(row, 12)?,
        aliases: json(row, 13)?,
        source: has_source.is_some().then(|| json(row, 14)).transpose()?,
    })
}

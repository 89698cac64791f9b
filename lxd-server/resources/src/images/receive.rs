//! The files of an image in the body of a request.

use super::{Upload, allowance};
use crate::model::allowances::Allowance;
use crate::model::errors::host_error;
use futures::TryStreamExt;
use futures::stream::BoxStream;
use host::image::form::{self, Field, Form};
use lxd_member::context::Context;
use lxd_member::error::{Error, ErrorContext, Result};
use sha2::{Digest, Sha256};
use shared_api::disks::IMAGE_FILE;
use std::io;
use std::path::Path;
use tokio_util::bytes::Bytes;

/// Stores a unified image, or the form with a split one, in the files of an upload.
pub async fn receive(
    ctx: &Context,
    project: &str,
    content_type: &str,
    body: BoxStream<'_, io::Result<Bytes>>,
    upload: &mut Upload,
) -> Result<()> {
    let allowance = allowance(ctx, project).await?;
    if content_type.starts_with("multipart/form-data") {
        let boundary = form::boundary(content_type).ok_or_else(|| Error::invalid(form::Invalid))?;
        return save_form(Form::new(body, &boundary), upload, &allowance).await;
    }

    upload.files.rootfs = None;
    save(body, &upload.files.metadata, &allowance).await
}

/// Stores the files of a split image, and hashes them in the same pass if they arrive in the usual order.
async fn save_form(mut form: Form<'_>, upload: &mut Upload, allowance: &Allowance) -> Result<()> {
    let metadata = upload.files.metadata.clone();
    let rootfs = upload.files.rootfs.take().context("name the file")?;

    let mut hash = Sha256::new();
    let mut saved = Vec::new();
    while let Some(Field { name, data }) = form.field().await.map_err(Error::invalid)? {
        let path = match name.as_str() {
            "metadata" if !saved.contains(&&metadata) => &metadata,
            "rootfs" | IMAGE_FILE if !saved.contains(&&rootfs) => &rootfs,
            _ => return Err(Error::invalid(form::Invalid)),
        };
        save(Box::pin(data.inspect_ok(|chunk| hash.update(chunk))), path, allowance).await?;
        saved.push(path);
    }

    upload.hashed = (saved.first() == Some(&&metadata)).then(|| format!("{:x}", hash.finalize()));
    upload.files.rootfs = saved.contains(&&rootfs).then_some(rootfs);
    Ok(())
}

async fn save<Failure>(
    data: BoxStream<'_, Result<Bytes, Failure>>,
    path: &Path,
    allowance: &Allowance,
) -> Result<()> {
    let mut file = allowance.create(path).await.map_err(host_error)?;
    file.copy(data).await.map(drop).map_err(host_error)
}

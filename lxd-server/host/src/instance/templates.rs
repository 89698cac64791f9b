//! Templates: files that an image wants to be written into the root file system before an instance starts. LXD's syntax
//! is that of Django, of which images use the part that Jinja has in common.

use containers::{FileError, FileRequest, Modify, NewFile};
use machines::spec::TemplateFile;

use super::render::Job;
use super::{Access, Error, Instance, metadata};

/// The owner and mode of the files.
const FILE: NewFile = NewFile { uid: 0, gid: 0, mode: 0o644 };
/// The owner and mode of missing directories above the files.
const FOLDER: NewFile = NewFile { uid: 0, gid: 0, mode: 0o755 };

/// The size of the files of one start, which are in memory together.
const ALL_FILES_BYTES_MAX: usize = 64 << 20;

/// Writes the files of the templates for the next start of a stopped instance.
pub(super) async fn apply(instance: &Instance, access: &Access) -> Result<(), Error> {
    let target = RootFiles { instance, access };
    for TemplateFile { path, text, create_only } in render(instance).await? {
        let written = target.write(&path, &text, create_only).await;
        written.map_err(|reason| Error::Template { path, reason })?;
    }

    complete(instance).await;
    Ok(())
}

/// Returns the files of the templates for the next start.
pub(super) async fn render(instance: &Instance) -> Result<Vec<TemplateFile>, Error> {
    let mut files = Vec::new();
    let mut bytes = 0;
    let volume = &instance.volume;
    let read = || Ok((metadata::read(volume)?, metadata::pending(volume)?));
    let (metadata, pending) = read().map_err(Error::host("read the metadata of the instance"))?;
    for event in pending.as_deref().into_iter().chain(["start"]) {
        for (path, template) in &metadata.templates {
            if !template.when.iter().any(|when| when == event) {
                continue;
            }
            let failed = |reason: String| Error::Template { path: path.clone(), reason };
            let name = &template.template;
            let text = match metadata::is_template_name(name) {
                true => metadata::read_template(volume, name)
                    .map_err(|error| failed(error.to_string()))?,
                false => None,
            };
            let text = text.ok_or_else(|| failed(format!("Template {name:?} not found")))?;
            let job = Job::new(instance, &text, event, path, &template.properties);
            let text = job.run().await.map_err(failed)?;
            bytes += text.len();
            if bytes > ALL_FILES_BYTES_MAX {
                return Err(failed(format!(
                    "The files are larger than {} MiB together",
                    ALL_FILES_BYTES_MAX >> 20
                )));
            }
            files.push(TemplateFile {
                path: path.clone(),
                text,
                create_only: template.create_only,
            });
        }
    }
    Ok(files)
}

/// Records that the files of [`render`] have been delivered.
pub(super) async fn complete(instance: &Instance) {
    let volume = &instance.volume;
    if metadata::pending(volume).is_ok_and(|event| event.is_some())
        && let Err(error) = metadata::complete(volume).await
    {
        // The templates are applied again at the next start. An instance whose disk is full must start nevertheless.
        tracing::warn!(instance = instance.name, %error, "Applied templates could not be recorded");
    }
}

/// The files of an instance. Their helper keeps all paths below the root file system.
struct RootFiles<'a> {
    instance: &'a Instance,
    access: &'a Access,
}

impl RootFiles<'_> {
    /// Writes a file and creates missing directories above it.
    async fn write(&self, path: &str, text: &str, create_only: bool) -> Result<(), String> {
        if create_only && self.exists(path).await? {
            return Ok(());
        }
        let modify = Modify::default();
        let write = FileRequest::Write { path: path.to_owned(), new: FILE, append: false, modify };
        match self.change(&write, text).await? {
            Err(FileError::NotFound) => {}
            written => return written.map_err(reason),
        }
        for (end, _) in path.match_indices('/').skip(1) {
            let folder = FileRequest::CreateDirectory { path: path[..end].to_owned(), new: FOLDER };
            self.change(&folder, "").await?.map_err(reason)?;
        }
        self.change(&write, text).await?.map_err(reason)
    }

    async fn exists(&self, path: &str) -> Result<bool, String> {
        let found =
            self.open()?.describe(path.to_owned()).await.map_err(|error| error.to_string())?;
        match found {
            Ok(_) => Ok(true),
            Err(FileError::NotFound) => Ok(false),
            Err(error) => Err(reason(error)),
        }
    }

    async fn change(
        &self,
        request: &FileRequest,
        text: &str,
    ) -> Result<Result<(), FileError>, String> {
        self.open()?.change(request, text.as_bytes()).await.map_err(|error| error.to_string())
    }

    fn open(&self) -> Result<super::Session, String> {
        self.access.files(&self.instance.volume).map_err(|error| error.to_string())
    }
}

fn reason(error: FileError) -> String {
    match error {
        FileError::NotFound => "a directory above it is a broken link".to_owned(),
        FileError::Refused(reason) => reason,
    }
}

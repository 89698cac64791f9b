//! The images of a stack. An alias records the image of each name, so only a pull or a build replaces it.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use compose::Plan;
use compose::image::Reference;
use compose::plan::{Instance, Pull};
use shared_api::architecture::Architecture;
use shared_api::config::Map;
use shared_api::config::device::get;
use shared_api::config::stack::RETIRED;
use shared_api::images::{Image, ImageAliasesEntry, ImagePut};
use shared_api::instances::identity::BASE_IMAGE;
use shared_api::instances::{self, InstanceFull, InstanceSource};
use shared_api::paths;

use super::snapshots;
use super::stack::Stack;
use crate::commands::image::{copy, import};
use crate::context::Context;
use crate::error::{ErrorWithHint, Interrupted, with_causes};
use crate::registry::{self, HUB};

/// The start of the aliases of all stacks.
pub(crate) const ALIAS_PREFIX: &str = "compose/";
/// The key of an instance with the name of its image, as the files have it.
pub(super) const NAME: &str = "user.compose.image";
/// The property of a built image, with the name of its stack.
pub(super) const BUILT: &str = "compose.built";

/// The images by their names. A dry run lacks those that it would pull.
pub(super) type Images = BTreeMap<Reference, Image>;

/// Returns the images of a plan, after pulling the missing ones, or all of them for [`Pull::Always`]. A missing image
/// that one of the `present` instances comes from is pulled by its digest, as after a restore in another cluster.
///
/// An image that can be built stays missing if its pull fails.
pub(super) async fn fetch(
    ctx: &Context,
    stack: &Stack,
    plan: &Plan,
    present: &[InstanceFull],
    occasion: Pull,
) -> anyhow::Result<Images> {
    let stored: Vec<Image> = stack.list(paths::IMAGES, "1").await?;
    let mut images = Images::new();
    for reference in BTreeSet::from_iter(plan.instances.iter().map(|planned| &planned.image)) {
        let users = || plan.instances.iter().filter(|planned| planned.image == *reference);
        let is_forced =
            occasion == Pull::Always || users().any(|planned| planned.pull == Pull::Always);
        let name = alias(stack, reference);
        let mut image = with_alias(&stored, &name);

        if is_pulled(plan, reference) && (is_forced || image.is_none()) {
            let digest = present.iter().find_map(|instance| pinned(&instance.instance, reference));
            let version = digest
                .filter(|_| !is_forced)
                .map_or_else(|| reference.clone(), |digest| at(reference, digest));
            let mut builds = users().filter_map(|planned| planned.build.as_ref());
            let can_be_built = builds.any(|build| build.problems.is_empty());

            match pull(ctx, stack, &version, name, image.clone()).await {
                Ok(pulled) => image = pulled.or(image),
                Err(error) if error.is::<Interrupted>() => return Err(error),
                Err(error) if version != *reference => return Err(with_pull_hint(&error)),
                Err(error) if can_be_built => {
                    let cause = with_causes(&error, &ctx.ui);
                    ctx.ui.diagnose(format_args!(
                        "Warning: {reference} has to be built. {cause}\n"
                    ))?;
                }
                Err(error) => return Err(error),
            }
        }
        images.extend(image.map(|image| (reference.clone(), image)));
    }

    check_platforms(plan, &images).map(|()| images)
}

/// Returns an image that no service has, after pulling it if it is missing or the pull is forced.
pub(super) async fn fetch_one(
    ctx: &Context,
    stack: &Stack,
    reference: &Reference,
    is_forced: bool,
) -> anyhow::Result<Image> {
    let name = alias(stack, reference);
    match with_alias(&stack.list(paths::IMAGES, "1").await?, &name) {
        Some(image) if !is_forced => Ok(image),
        former => {
            pull(ctx, stack, reference, name, former).await?.context("A dry run pulls nothing")
        }
    }
}

/// Returns whether an image may come from a registry.
pub(super) fn is_pulled(plan: &Plan, reference: &Reference) -> bool {
    let mut users = plan.instances.iter().filter(|planned| planned.image == *reference);
    users.all(|planned| [Pull::Missing, Pull::Always].contains(&planned.pull))
}

/// Rejects an image for another architecture than its service names.
pub(super) fn check_platforms(plan: &Plan, images: &Images) -> anyhow::Result<()> {
    for Instance { service, image, architecture, .. } in &plan.instances {
        let (Some(wanted), Some(image)) = (architecture, images.get(image)) else { continue };
        ensure!(
            wanted.parse::<Architecture>().ok() == image.architecture.parse().ok(),
            "services.{service}.platform: the members run {}, not {wanted}; remove the key",
            image.architecture
        );
    }
    Ok(())
}

/// Returns the built image with a digest.
pub(super) async fn with_digest(stack: &Stack, digest: &str) -> anyhow::Result<Option<Image>> {
    let stored: Vec<Image> = stack.list(paths::IMAGES, "1").await?;
    Ok(stored.into_iter().find(|image| get(&image.properties, "oci.digest") == Some(digest)))
}

/// Lets the names stand for these images.
pub(super) async fn adopt(stack: &Stack, images: &Images) -> anyhow::Result<()> {
    let stored: Vec<Image> = stack.list(paths::IMAGES, "1").await?;
    for (reference, image) in images {
        import::assign(&stack.client, alias(stack, reference), &image.fingerprint).await?;
    }

    // A former image may be a pulled one, or the new one of another name.
    for former in images.keys().filter_map(|planned| with_alias(&stored, &alias(stack, planned))) {
        release(stack, &former.fingerprint).await?;
    }
    delete_former_builds(stack).await
}

/// Returns whether an instance comes from a built image, which no registry has.
pub(super) fn is_built(instance: &instances::Instance) -> bool {
    instance.config.contains_key(&format!("image.{BUILT}"))
}

/// Returns the name of the image of an instance. Release 0.5 has only recorded the form that the registry received.
pub(super) fn named(instance: &instances::Instance) -> Option<Reference> {
    named_in(&instance.config)
}

/// Like [`named`], for the configuration of an instance or a snapshot.
pub(super) fn named_in(config: &Map) -> Option<Reference> {
    Reference::parse(get(config, NAME).or_else(|| get(config, "image.oci.reference"))?)
}

/// Returns the digest of the image of an instance. Unlike the fingerprint, it is the same after another pull.
pub(super) fn digest_of(instance: &instances::Instance) -> Option<&str> {
    get(&instance.config, "image.oci.digest")
}

/// Returns the digest of an instance that comes from a pulled image with this name.
pub(super) fn pinned<'a>(
    instance: &'a instances::Instance,
    reference: &Reference,
) -> Option<&'a str> {
    let own = named(instance).filter(|_| !is_built(instance))?;
    let is_same = match instance.config.contains_key(NAME) {
        true => own == *reference,
        false => {
            (reference.host.is_none() || reference.host == own.host)
                && long(&own) == long(reference)
        }
    };
    digest_of(instance).filter(|_| is_same && !instance.config.contains_key(RETIRED))
}

/// Returns the digest that a name has in its registry now.
pub(super) async fn resolve(
    ctx: &Context,
    stack: &Stack,
    reference: &Reference,
) -> anyhow::Result<String> {
    copy::resolve(&stack.client, in_registry(ctx, reference)?).await
}

/// Returns the source of an instance for a stored image.
pub(super) fn source(image: Option<&Image>) -> InstanceSource {
    let fingerprint = image.map(|image| image.fingerprint.clone()).unwrap_or_default();
    InstanceSource { kind: "image".to_owned(), fingerprint, ..InstanceSource::default() }
}

/// Deletes the aliases of a stack, and the images that have no other if it has built them or owns the project.
pub(super) async fn delete(stack: &Stack) -> anyhow::Result<()> {
    let prefix = alias(stack, &Reference::default());
    delete_aliases(stack, |entry| entry.name.starts_with(&prefix)).await
}

/// Deletes the former images to which no instance can return any longer.
pub(super) async fn prune(stack: &Stack) -> anyhow::Result<()> {
    let prefix = former_alias(stack, "");
    let used = used(stack).await?;
    delete_aliases(stack, |entry| entry.name.starts_with(&prefix) && !used.contains(&entry.target))
        .await
}

/// Deletes an image that has lost its name. It gets another alias as long as an instance or a snapshot comes from it.
async fn release(stack: &Stack, fingerprint: &str) -> anyhow::Result<()> {
    let image: Option<Image> = stack.read(&stack.url(&paths::image(fingerprint))).await?;
    if image.is_some_and(|image| image.aliases.is_empty())
        && used(stack).await?.contains(fingerprint)
    {
        return import::assign(&stack.client, former_alias(stack, fingerprint), fingerprint).await;
    }
    delete_unless_named(stack, fingerprint, None).await
}

/// Returns the fingerprints of the images of the instances, and of their snapshots from updates.
async fn used(stack: &Stack) -> anyhow::Result<BTreeSet<String>> {
    let all = stack.instances().await?;
    let saved = all.iter().flat_map(|full| full.snapshots.iter().flatten());
    let saved = saved.filter(|snapshot| snapshots::number(&snapshot.name).is_some());
    let configs =
        all.iter().map(|full| &full.instance.config).chain(saved.map(|snapshot| &snapshot.config));
    Ok(configs.filter_map(|config| config.get(BASE_IMAGE)).cloned().collect())
}

async fn delete_aliases(
    stack: &Stack,
    is_meant: impl Fn(&ImageAliasesEntry) -> bool,
) -> anyhow::Result<()> {
    for entry in stack.list::<ImageAliasesEntry>(paths::IMAGE_ALIASES, "1").await? {
        if is_meant(&entry) {
            // An interrupted command finds the image again as long as it has its alias.
            delete_unless_named(stack, &entry.target, Some(&entry.name)).await?;

            let url = stack.url(&paths::image_alias(&entry.name));
            if stack.read::<ImageAliasesEntry>(&url).await?.is_some() {
                stack.client.delete(&url).await?;
            }
        }
    }
    delete_former_builds(stack).await
}

/// Pulls an image, and gives it the alias of the `former` one. A dry run returns none.
async fn pull(
    ctx: &Context,
    stack: &Stack,
    reference: &Reference,
    alias: String,
    former: Option<Image>,
) -> anyhow::Result<Option<Image>> {
    let pull = async {
        let source = in_registry(ctx, reference)?;
        let fingerprint =
            copy::pull_source(&stack.client, source, None, ImagePut::default()).await?;
        let fingerprint = fingerprint.context("The response contains no fingerprint")?;
        import::assign(&stack.client, alias, &fingerprint).await?;

        if let Some(former) = former {
            release(stack, &former.fingerprint).await?;
        }
        let image = stack.read(&stack.url(&paths::image(fingerprint))).await?;
        image.context("The image was deleted meanwhile")
    };
    stack.change(format_args!("pull {reference}"), pull).await
}

/// Deletes the images that the stack has built, and that have no alias.
async fn delete_former_builds(stack: &Stack) -> anyhow::Result<()> {
    for image in stack.list::<Image>(paths::IMAGES, "1").await? {
        if image.aliases.is_empty() && image.properties.get(BUILT) == Some(&stack.name) {
            stack.client.run_delete(&stack.url(&paths::image(&image.fingerprint))).await?;
        }
    }
    Ok(())
}

fn with_alias(stored: &[Image], name: &str) -> Option<Image> {
    stored.iter().find(|image| image.aliases.iter().any(|alias| alias.name == name)).cloned()
}

/// Returns the source of an image, with the remote and the login for its registry.
pub(super) fn in_registry(ctx: &Context, reference: &Reference) -> anyhow::Result<InstanceSource> {
    let hub = ctx.settings()?.remote(HUB).filter(|remote| remote.is_registry());
    match (&reference.host, hub) {
        (Some(host), _) => registry::source(ctx, &format!("https://{host}"), &reference.name),
        (None, Some(hub)) => registry::source_in(ctx, HUB, &hub, &reference.name),
        (None, None) => registry::source(ctx, registry::DOCKER_HUB, &reference.name),
    }
}

/// Returns the name of the image with a digest in the same repository.
fn at(reference: &Reference, digest: &str) -> Reference {
    let repository = reference.name.split([':', '@']).next().unwrap_or_default();
    Reference { host: reference.host.clone(), name: format!("{repository}@{digest}") }
}

/// Returns a name without its host, with the default tag, and without the default namespace of Docker Hub.
fn long(Reference { name, .. }: &Reference) -> String {
    let tag = if name.contains([':', '@']) { "" } else { ":latest" };
    format!("{}{tag}", name.strip_prefix("library/").unwrap_or(name))
}

fn with_pull_hint(error: &anyhow::Error) -> anyhow::Error {
    let hint = "This is the image that the service runs. lxc compose pull fetches the present one of its tag instead.";
    ErrorWithHint { text: format!("{error:#}"), hint: hint.to_owned() }.into()
}

/// Deletes an image without other aliases than `ignored`. In a prepared project, somebody else may have added it.
async fn delete_unless_named(
    stack: &Stack,
    fingerprint: &str,
    ignored: Option<&str>,
) -> anyhow::Result<()> {
    let url = stack.url(&paths::image(fingerprint));
    let is_unnamed =
        |image: Image| image.aliases.iter().all(|alias| Some(alias.name.as_str()) == ignored);

    if stack.owns_project() && stack.read(&url).await?.is_some_and(is_unnamed) {
        stack.client.run_delete(&url).await?;
    }
    Ok(())
}

/// Returns the alias for a name. In the arguments of `lxc`, a colon would end the name of a remote.
fn alias(stack: &Stack, reference: &Reference) -> String {
    format!("{ALIAS_PREFIX}{}/{}", stack.name, reference.to_string().replace(':', "="))
}

/// Returns the alias of a former image. No name of an image has a tilde.
fn former_alias(stack: &Stack, fingerprint: &str) -> String {
    format!("{ALIAS_PREFIX}{}/~{fingerprint:.12}", stack.name)
}

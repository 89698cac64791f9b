//! Virtual machines. Each runs in a container, its sandbox, in which the crate `machines` supervises QEMU.

pub(super) mod arrival;
mod client;
mod devices;
mod disks;
mod firmware;
mod hardware;
mod hypervisor;
mod layout;
mod media;
pub(super) mod passthrough;
mod sandbox;
pub(super) mod state;
mod volume;

use std::io;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use containers::Container;
use machines::spec::{
    Blueprint, Configuration, Devices, Hardware, Setup, Size, TemplateFile, Version,
};
use machines::{Outcome, Request};
use serde_json::{Value, json};
use shared_api::config::hardware::Demand;
use shared_api::config::machine::BootMode;
use tokio::task::spawn_blocking;

use super::{Error, Instance, metadata, shared_paths, start, templates};
use devices::Attachments;
use firmware::Firmware;
use sandbox::Sandbox;

pub use client::{Freeze, Machine};
pub use hypervisor::Hypervisor;
pub(super) use hypervisor::agent;
pub(super) use sandbox::is_own;
pub(super) use state::{Record, is_sandbox};

/// Starts a machine, and returns once its firmware runs.
pub(super) async fn start(
    container: &Container,
    instance: &Instance,
    hypervisor: Hypervisor,
    guest_api: Option<PathBuf>,
) -> Result<(), Error> {
    let mut hardware = hardware::of(instance, hypervisor)?;
    hypervisor.require(&instance.config).await.map_err(Error::Machine)?;
    if hardware.features.is_some() {
        let platform = hypervisor.platform().await.map_err(Error::Machine)?;
        hardware.features = platform.features_for(&Demand::of(&instance.config));
    }

    let version = hypervisor.version().await.map_err(Error::Machine)?;
    hardware.memory += hypervisor.padding(&version);
    hardware.add_guest_agent();

    if let Err(error) = repeat_templates(container, instance).await {
        tracing::warn!(instance = instance.name, %error, "Undelivered templates could not be recorded");
    }

    let files = templates::render(instance).await?;
    let devices = launch(container, instance, hardware, files, guest_api).await?;
    let wanted = configuration(instance, devices, hardware::size(instance)).await;
    begin(container, wanted.map(Request::Configure), None).await?;

    templates::complete(instance).await;
    Ok(())
}

/// Starts a machine that reads its memory from a socket, and stays paused.
pub(super) async fn receive(
    container: &Container,
    instance: &Instance,
    blueprint: &Blueprint,
    memory: UnixStream,
    guest_api: Option<PathBuf>,
) -> Result<(), Error> {
    layout::adopt(instance, blueprint).await?;

    let mut blueprint = Box::new(blueprint.clone());
    let hardware = &mut blueprint.hardware;
    // QEMU reads each page that it receives, which would allocate all shared memory.
    hardware.has_private_memory = hardware.version != Version::First;
    if hardware.settings.is_empty() {
        hardware.settings = hardware::settings(instance);
    }
    let devices = launch(container, instance, hardware.clone(), Vec::new(), guest_api).await?;

    let size = hardware::size(instance);
    let settings = hardware::settings(instance);
    let configuration = Box::new(Configuration { size, settings, devices, ..Default::default() });
    begin(container, Ok(Request::Arrive { configuration, blueprint }), Some(memory)).await
}

/// Applies the limits and devices of a running machine. After an error, the caller applies the former ones.
pub(super) async fn change(container: &Container, instance: &Instance) -> Result<(), Error> {
    let record = Record::for_change(container)?;

    // The attachments depend on the types of all sources.
    shared_paths::require(&instance.devices).await?;
    start::refresh(container, &sandbox::limits(instance)?)?;

    let size = hardware::size(instance);
    if size.memory > record.memory {
        hardware::require_memory(size.memory).map_err(Error::Change)?;
    }

    let sandbox = Sandbox::of(container).map_err(Error::host("open the sandbox"))?;
    let attached = container.devices();
    let mut wanted = Attachments::of(instance, &sandbox).await?;
    super::nics::keep_mtus(&mut wanted.sandbox, &attached);
    wanted.sandbox.extend(attached.clone().into_iter().filter(|(name, _)| sandbox::is_own(name)));

    let apply = async |devices, size| {
        let request = Request::Configure(configuration(instance, devices, size).await?);
        let sent = send(container, request, None).await;
        if sent.as_ref().is_ok_and(|answer| *answer == json!(Outcome::Mirrored)) {
            return Err(Error::Mirrored);
        }
        container.unless_ended(sent.map(drop)).map_err(|error| Error::Change(error.to_string()))
    };
    if wanted.sandbox != attached {
        // The guest releases an interface or a directory before the sandbox loses it. It does not grow yet, because
        // a later step can fail.
        apply(wanted.usable_with(&attached), Size::default()).await?;
        start::replace_devices(container, &wanted.sandbox).await?;
    }
    apply(wanted.guest.clone(), size).await?;

    passthrough::release_usb(instance.id, &wanted.guest).await;
    Ok(())
}

/// Returns the error of a start for which this host lacks a program, a firmware, a file or a device.
pub(super) fn rehearse(instance: &Instance, hypervisor: Hypervisor) -> Result<(), Error> {
    hardware::of(instance, hypervisor)?;
    passthrough::rehearse(instance)?;
    devices::require_sources(instance)
}

/// Sends a request to the supervisor of a machine.
pub(super) async fn send(
    container: &Container,
    request: Request,
    stream: Option<UnixStream>,
) -> io::Result<Value> {
    let container = container.clone();
    spawn_blocking(move || request.send(&container, stream)).await?
}

/// Starts a sandbox whose agent gets these files, and returns the devices for which its supervisor waits.
async fn launch(
    container: &Container,
    instance: &Instance,
    hardware: Hardware,
    files: Vec<TemplateFile>,
    guest_api: Option<PathBuf>,
) -> Result<Devices, Error> {
    let firmware = Firmware::find(BootMode::of(&instance.config))?;
    let sandbox = Sandbox::create(container).map_err(Error::host("create the sandbox"))?;
    volume::prepare(instance, firmware.as_ref(), sandbox.qemu_user()).await?;

    let template_event =
        metadata::pending(&instance.volume).ok().flatten().filter(|_| !files.is_empty());
    media::create(&sandbox, Setup { files, has_guest_api: guest_api.is_some() }).await?;

    let mut attachments = Attachments::of(instance, &sandbox).await?;
    let groups = passthrough::bind(instance).await?;
    attachments.sandbox.extend(sandbox::mounts(instance, &hardware, groups));
    let record = Record {
        volume: instance.volume.clone(),
        cpus: hardware.cpus,
        memory: hardware.memory >> 20 << 20,
        template_event,
        has_layout: true,
    };
    record.write(container).map_err(Error::host("record the virtual machine"))?;

    let spec = sandbox.spec(instance, hardware, attachments.sandbox, guest_api)?;
    start::launch(container, move |_| Ok(spec)).await?;
    Ok(attachments.guest)
}

/// Returns the configuration with these devices, and stores their addresses.
async fn configuration(
    instance: &Instance,
    devices: Devices,
    size: Size,
) -> Result<Box<Configuration>, Error> {
    Ok(Box::new(Configuration {
        size,
        settings: hardware::settings(instance),
        layout: layout::update(instance, &devices).await?,
        devices,
    }))
}

/// Sends the first request to a supervisor. Ends its sandbox if there is no request, or if QEMU rejects it.
async fn begin(
    container: &Container,
    request: Result<Request, Error>,
    stream: Option<UnixStream>,
) -> Result<(), Error> {
    let sent = async {
        send(container, request?, stream).await.map_err(|error| Error::Machine(error.to_string()))
    };
    let Err(error) = sent.await else { return Ok(()) };
    end(container).await.map_err(Error::host("stop the sandbox"))?;
    Err(error)
}

/// Makes the templates of the last start pending again if it ended before its agent ran, as after a reset by the firmware.
async fn repeat_templates(container: &Container, instance: &Instance) -> io::Result<()> {
    let Some(event) = Record::of(container).and_then(|record| record.template_event) else {
        return Ok(());
    };
    let is_replaced = metadata::pending(&instance.volume)?.is_some_and(|newer| newer != "rename");
    if is_replaced || Sandbox::of(container)?.has_delivered() {
        return Ok(());
    }

    metadata::defer_templates(&instance.volume, &event).await
}

async fn end(container: &Container) -> io::Result<()> {
    let Some(running) = container.running() else { return Ok(()) };
    let ended = containers::end_of(&running)?;
    container.unless_ended(container.kill())?;
    ended.await
}

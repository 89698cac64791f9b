//! The first process of a sandbox. To liblxc it behaves like an init: SIGPWR shuts the guest down, and it ends or asks
//! for a restart when the guest does.

mod arguments;
mod devices;
mod link;
mod machine;
mod qmp;
mod services;

use std::fs;
use std::io::{Error, Result};
use std::os::unix::net::UnixListener;
use std::time::Duration;

use rustix::mount::{MountFlags, mount};
use rustix::process::Signal;
use rustix::system::{RebootCommand, reboot};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval, sleep};

use crate::control::{self, Call, Request};
use crate::process;
use crate::spec::Hardware;
use machine::{End, Machine};

/// The time between two attempts to continue a guest whose disk has failed.
const DISK_RETRY: Duration = Duration::from_secs(3);

/// The shortest time between two boots. A broken boot loader can reset a machine at once.
const RUN_MIN: Duration = Duration::from_secs(3);

/// Runs a machine from the first request with devices until its end.
pub(crate) async fn run(hardware: Hardware) -> Result<()> {
    let mut power = signal(SignalKind::from_raw(Signal::POWER.as_raw()))?;
    prepare_sandbox()?;
    let mut calls = listen()?;

    let mut machine = tokio::select! {
        started = start(&hardware, &mut calls) => started?,
        _ = power.recv() => return Ok(()),
    };

    let shortest_run = sleep(RUN_MIN);
    let mut retry = interval(DISK_RETRY);
    retry.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            event = machine.qmp.event() => match event {
                Ok(event) => machine.notice(&event).await,
                Err(_) => break,
            },
            Some(call) = calls.recv() => {
                let done = machine.perform(&call).await;
                call.answer(&done);
            }
            _ = power.recv() => machine.press_power_button().await.unwrap_or_else(process::report),
            _ = retry.tick(), if machine.has_disk_error() => {
                machine.repeat_failed_access().await.unwrap_or_else(process::report);
            }
        }
    }

    match machine.wait().await? {
        End::Halt => Ok(()),
        End::Restart => {
            shortest_run.await;
            Ok(reboot(RebootCommand::Restart)?)
        }
    }
}

fn prepare_sandbox() -> Result<()> {
    rustix::thread::set_no_new_privs(true)?;

    // QEMU can only fill the second file system.
    let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
    mount("tmpfs", "/run", "tmpfs", flags, c"size=4m,mode=755")?;
    mount("tmpfs", "/tmp", "tmpfs", flags, c"size=4m,mode=1777")?;

    // The sandbox would claim the guest's link-local address. A host without IPv6 lacks the file.
    let _ = fs::write("/proc/sys/net/ipv6/conf/all/disable_ipv6", "1");
    Ok(())
}

/// Receives the requests of the daemon in a thread.
fn listen() -> Result<mpsc::Receiver<Call>> {
    let listener = UnixListener::bind(control::SOCKET)?;
    let (sender, calls) = mpsc::channel(1);
    std::thread::spawn(move || {
        let mut complete = listener.incoming().flatten().flat_map(Call::receive);
        let _ = complete.try_for_each(|call| sender.blocking_send(call).map_err(drop));
    });
    Ok(calls)
}

/// Waits for the devices. If the daemon is killed before it sends them, the next one does.
async fn start(hardware: &Hardware, calls: &mut mpsc::Receiver<Call>) -> Result<Machine> {
    let not_started = || Error::other("The virtual machine has not started yet");
    while let Some(call) = calls.recv().await {
        if let Request::Devices(devices) = &call.request {
            let started = Machine::start(hardware, devices, &call.files).await;
            call.answer(&started);
            return started;
        }
        call.answer::<()>(&Err(not_started()));
    }
    Err(not_started())
}

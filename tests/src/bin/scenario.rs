//! The first day of an operator: a cluster from a preseed of LXD launches Debian through a proxy, runs Docker in it, and
//! copies it to a second cluster. `tests/run scenario` creates the image and runs this.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::Parser;
use tests::{
    cluster,
    daemon::Daemon,
    flavour::{self, Flavour},
    host::Host,
    image::Image,
    image_server::{self, NAME},
    proxy::Proxy,
    rack::Rack,
};

/// Run Docker in a container, and copy the container to another cluster
#[derive(Parser)]
struct Arguments {
    /// Folder with an image of Debian that has Docker and cloud-init
    image: PathBuf,
}

#[allow(clippy::print_stdout, reason = "the output is the result of this program")]
fn main() -> Result<()> {
    let image = Image::in_folder("debian", "12", Arguments::parse().image);
    let rack = Rack::new("scenario", Flavour::Ours, 3)?;
    let _daemons = rack.hosts.iter().map(Daemon::start_ready).collect::<Result<Vec<_>>>()?;
    let first = &rack.hosts[0];
    let second = &rack.hosts[1];
    let far = &rack.hosts[2];
    rack.serve_images()?;
    image_server::offer(&rack.folder.join("images"), &image)?;
    let proxy = Proxy::start(rack.switch())?;

    step(first, &["bootstrap"])?;
    cluster::join(second, &cluster::token(first, &second.name)?)?;
    cluster::bootstrap(far)?;
    step(first, &["launch", &Proxy::url(), &format!("https://{NAME}")])?;
    ensure!(!proxy.take_targets().is_empty(), "the proxy was not used");
    step(first, &["copy", &far.endpoint()])?;
    rack.finish()?;
    println!("The scenario has passed");
    Ok(())
}

/// Runs a function of `scenario.sh` on a host.
fn step(host: &Host, arguments: &[&str]) -> Result<()> {
    let script = flavour::workspace().join("tests/scripts/scenario.sh");
    host.stdout(host.command("bash")?.arg(script).args(arguments), "").map(drop)
}

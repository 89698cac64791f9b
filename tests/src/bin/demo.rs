//! The demo: a cluster of three members on this machine.

#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the output is the result of this program"
)]

use std::{
    path::{Path, PathBuf},
    process::{Child, ExitCode, Stdio},
};

use anyhow::Result;
use clap::{Parser, Subcommand, ValueEnum};
use tests::{
    demo, flavour::Flavour, host::Host, image, image_server, ingress, program, registry::Server,
};

/// Run a cluster of three members on this machine, each on a simulated host
///
/// The hosts share this machine's files except for /run. A backup target in /var/tmp/lxd-demo.backups is therefore
/// reachable from all members, and remains for the next demo.
#[derive(Parser)]
struct Arguments {
    /// Folder for the files of the hosts
    #[arg(long, default_value = "/var/tmp/lxd-demo")]
    folder: PathBuf,
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand)]
enum Action {
    /// Create the hosts and form the cluster
    Up {
        /// Run Debian's daemon and client for comparison
        #[arg(long)]
        debian: bool,
    },
    /// End the hosts and remove their files, but keep the backups
    Down,
    /// Run a command as root on a host
    Exec {
        host: String,
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        command: Vec<String>,
    },
    /// Run a command in the network of the hosts, but outside the cluster
    ///
    /// All names resolve to 10.0.0.50 there, and curl trusts the demo's certificate authority.
    Outside {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        command: Vec<String>,
    },
    /// Open a shell on a host
    Shell { host: String },
    /// Print a new link that opens the web console in a browser of this machine
    Webui,
    /// Cut the power of a host: its processes die at once, and its files remain
    PowerOff { host: String },
    /// Boot a host that is powered off
    PowerOn { host: String },
    /// Print the mail that was sent to 10.0.0.250, and wait up to a minute for the first
    Mail,
    /// Create another image for the image server or the registry
    Image {
        #[arg(value_enum)]
        name: Extra,
    },
    /// Start OVN on the hosts, and create an uplink and an OVN network
    Ovn,
    /// Add the host node5 as a second site
    Site,
    /// Serve images to the hosts, as a process of their switch
    #[command(hide = true)]
    ServeImages,
    /// Relay connections from this machine to the members, as a process of their switch
    #[command(hide = true)]
    ServeRelay,
}

/// An image that is only created on request.
#[derive(Clone, Copy, ValueEnum)]
enum Extra {
    /// Debian with systemd, which takes up to a minute
    Debian,
    /// A small virtual machine with busybox
    Vm,
    /// A virtual machine with Debian, systemd and cloud-init, which takes about a minute
    DebianVm,
    /// An OCI image with Debian's PostgreSQL, which takes about a minute
    Postgres,
    /// An OCI image with Debian's nginx, which takes up to a minute
    Nginx,
}

fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    let folder = arguments.folder;
    match arguments.action {
        Action::Up { debian } => {
            let flavour = if debian { Flavour::Debian } else { Flavour::Ours };
            up(&folder, flavour).map(|()| ExitCode::SUCCESS)
        }
        Action::Down => demo::down(&folder).map(|()| ExitCode::SUCCESS),
        Action::Exec { host, command } => run(&demo::host(&folder, &host)?, &command),
        Action::Outside { command } => {
            let mut env = program::command("/usr/bin/env");
            env.env("CURL_CA_BUNDLE", ingress::authority(&folder).root());
            exit_code(demo::switch(&folder)?.spawn(env.args(command).stdin(Stdio::inherit()))?)
        }
        Action::Shell { host } => run(&demo::host(&folder, &host)?, &["bash".into()]),
        Action::PowerOff { host } => demo::power_off(&folder, &host).map(|()| ExitCode::SUCCESS),
        Action::PowerOn { host } => demo::power_on(&folder, &host).map(|()| ExitCode::SUCCESS),
        Action::Webui => {
            println!("{}", demo::login_link(&folder)?);
            Ok(ExitCode::SUCCESS)
        }
        Action::Mail => {
            print!("{}", demo::mail(&folder)?.join("\n"));
            Ok(ExitCode::SUCCESS)
        }
        Action::Image { name } => {
            println!("./tests/demo exec node1 lxc launch {}", add_image(&folder, name)?);
            Ok(ExitCode::SUCCESS)
        }
        Action::Ovn => add_ovn(&folder).map(|()| ExitCode::SUCCESS),
        Action::Site => {
            demo::add_site(&folder)?;
            println!("The remotes a: and b: are the cluster and node5. Try man/guide/sites.md.");
            Ok(ExitCode::SUCCESS)
        }
        Action::ServeRelay => demo::run_relay().map(|()| ExitCode::SUCCESS),
        Action::ServeImages => {
            let folder = folder.join("images");
            for image in image::existing() {
                image_server::offer(&folder, &image)?;
            }
            image_server::run(&folder).map(|()| ExitCode::SUCCESS)
        }
    }
}

fn up(folder: &Path, flavour: Flavour) -> Result<()> {
    demo::up(folder, flavour, |text| eprintln!("{text}"))?;
    let list = demo::host(folder, "node1")?.lxc(&["cluster", "list"])?;
    let debian = match Flavour::Debian.program("lxc") {
        Ok(_) => "./tests/demo exec node1 /usr/bin/lxc cluster list    # Debian's client",
        Err(_) => "apt-get install lxd-client    # to use Debian's client, /usr/bin/lxc",
    };
    println!(
        "{list}\n\
         Each member runs on a simulated host, with its own network and data. Try:\n\n\
         ./tests/demo exec node1 lxc cluster list\n\
         ./tests/demo exec node2 lxc cluster add node4\n\
         ./tests/demo exec node3 lxc query /1.0/cluster\n\
         {debian}\n\
         ./tests/demo shell node1\n\
         ./tests/demo exec node1 lxc notification target create ops smtp server=10.0.0.250 tls=none to=ops@example.com\n\
         ./tests/demo power-off node1    # power-on boots it again\n\
         ./tests/demo mail    # prints the notifications\n\
         ./tests/demo image debian    # adds the image demo:debian\n\
         ./tests/demo image vm    # adds the image demo:vm, for virtual machines\n\
         ./tests/demo exec node1 lxc launch hub:busybox app    # runs an OCI image\n\
         ./tests/demo image nginx    # adds the OCI image hub:nginx; also postgres\n\
         ./tests/demo exec node1 lxc ingress create public 10.0.0.50 acme.agree_tos=true    # with the demo's own CA\n\
         ./tests/demo ovn    # adds an OVN network\n\
         ./tests/demo site    # adds a second site\n\
         ./tests/demo exec node1 lxc backup target add offsite {backups}\n\
         ./tests/demo down\n\n\
         Databases and logs are in {}. All hosts share {backups}, which remains for the next demo.",
        folder.display(),
        backups = demo::backups(folder).display()
    );

    if flavour == Flavour::Ours {
        match demo::login_link(folder) {
            Ok(link) => println!(
                "\nOpen the web console, and accept the self-signed certificate of the cluster:\n\n\
                 {link}\n\n\
                 The link works once, for five minutes. ./tests/demo webui prints another."
            ),
            Err(error) => eprintln!("\nThe web console is not available: {error:#}"),
        }
    }
    Ok(())
}

/// Adds an image, and returns the arguments that launch it.
fn add_image(folder: &Path, name: Extra) -> Result<&'static str> {
    let (added, arguments) = match name {
        Extra::Debian => (demo::add_image(folder, &image::debian()?), "demo:debian web"),
        Extra::Vm => (demo::add_image(folder, &image::machine()?), "demo:vm v --vm"),
        Extra::DebianVm => {
            (demo::add_image(folder, &image::debian_machine()?), "demo:debian-vm server --vm")
        }
        Extra::Postgres => (
            demo::add_application(folder, Server::Postgres),
            "hub:postgres db -c environment.POSTGRES_PASSWORD=secret",
        ),
        Extra::Nginx => (demo::add_application(folder, Server::Nginx), "hub:nginx web"),
    };
    added.map(|()| arguments)
}

fn add_ovn(folder: &Path) -> Result<()> {
    demo::add_ovn(folder)?;
    let network = demo::OVN_NETWORK;
    println!(
        "The OVN network {network} exists, and node1 has the databases of OVN. Try:\n\n\
         ./tests/demo exec node1 lxc launch demo:busybox left --network {network} --target node1\n\
         ./tests/demo exec node1 lxc launch demo:busybox right --network {network} --target node2\n\
         ./tests/demo exec node1 lxc exec left -- ping -c 3 right.lxd\n\
         ./tests/demo exec node1 lxc exec left -- wget -q -O - outside.test    # a server beyond the uplink\n\
         ./tests/demo exec node1 ovn-nbctl show"
    );
    Ok(())
}

/// Runs a command in the caller's terminal and returns its exit code.
fn run(host: &Host, words: &[String]) -> Result<ExitCode> {
    let mut command = host.command("/usr/bin/env")?;
    command.args(words).stdin(Stdio::inherit()).env("TERM", term());
    exit_code(host.spawn(&mut command)?)
}

fn exit_code(mut child: Child) -> Result<ExitCode> {
    let status = child.wait()?;
    Ok(status.code().and_then(|code| u8::try_from(code).ok()).map_or(ExitCode::FAILURE, Into::into))
}

fn term() -> String {
    #[allow(clippy::disallowed_methods, reason = "an interactive program must know its terminal")]
    std::env::var("TERM").unwrap_or_else(|_| "linux".to_owned())
}

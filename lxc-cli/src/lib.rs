//! The client `lxc`.

mod alias;
mod cli;
mod client;
mod clock;
mod commands;
mod complete;
mod console_link;
mod context;
mod editor;
mod error;
mod json;
mod list;
mod manual;
mod options;
mod pairs;
mod pattern;
mod property;
mod registry;
mod remote;
mod settings;
mod table;
mod ui;

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use crate::context::Context;
use crate::settings::Settings;
use crate::ui::Ui;

/// The environment variables that the client uses.
#[derive(Clone, Default)]
pub struct Environment {
    /// `LXD_DIR`: the daemon's directory, which contains its socket. The default is `/var/lib/lxd`.
    pub lxd_dir: Option<PathBuf>,
    /// `LXD_SOCKET`: the daemon's socket, if it is not in the daemon's directory.
    pub lxd_socket: Option<PathBuf>,
    /// `LXD_CONF`: the directory of the client's settings. The default is `~/.config/lxc`.
    pub lxd_conf: Option<PathBuf>,
    /// `LXD_GLOBAL_CONF`: the directory with settings for all users. The default is `/etc/lxd`.
    pub lxd_global_conf: Option<PathBuf>,
    /// `LXD_AUTH_BEARER_TOKEN`: replaces the credential of the remotes whose server has issued it.
    pub bearer_token: Option<String>,
    /// `LXC_COMPLETION_TIMEOUT`: the seconds for which shell completion waits for a response.
    pub completion_timeout: Option<Duration>,
    /// `DOCKER_CONFIG`: the directory with Docker's logins for registries. The default is `~/.docker`.
    pub docker_config: Option<PathBuf>,
    /// `HOME`: the user's home directory.
    pub home: Option<PathBuf>,
    /// `USER`: the user's name.
    pub user: Option<String>,
    /// `TERM`: the type of the terminal.
    pub term: Option<String>,
    /// `VISUAL` or `EDITOR`: the user's editor.
    pub editor: Option<String>,
    /// `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY`.
    pub proxies: shared_api::download::Proxies,
    /// All variables whose names and values are UTF-8, which Compose files can use.
    pub variables: shared_api::config::Map,
    /// `LXD_COMMIT` during the build: the commit of the sources, or empty.
    pub commit: &'static str,
}

/// Returns the definition of all commands, for completions and man pages.
pub fn command() -> clap::Command {
    cli::command()
}

/// Runs a command line, whose first argument is the program's name. The exit code is 0 on success, 1 on any error, and
/// 130 after Ctrl-C.
pub fn run(args: impl IntoIterator<Item = OsString>, environment: Environment) -> ExitCode {
    let mut args: Vec<OsString> = args.into_iter().collect();
    if args.get(1).is_some_and(|first| first == complete::COMMAND) {
        return complete::run(args.split_off(2), environment);
    }
    // Commands that need the settings report why they cannot be read.
    let aliases = Settings::load(&environment).map(|settings| settings.aliases());
    let args = alias::expand(args, &aliases.unwrap_or_default());
    let cli = match cli::parse(&args) {
        Ok(cli) => cli,
        Err(error) => return error::usage(error, &Ui::default()),
    };
    let ui = Ui::new(cli.global.quiet, cli.global.debug);
    let context = Context::new(&cli.global, environment, ui);
    let is_ended_by_ctrl_c = || !context.forwards_signals.get() && !client::handles_ctrl_c();
    let result = block_on(commands::run(&context, cli.command), is_ended_by_ctrl_c);
    error::exit_code(result, &context.ui)
}

/// Runs the command until it ends. Ctrl-C interrupts it if `is_ended_by_ctrl_c` returns true. The command must not
/// block this thread.
fn block_on<T>(
    command: impl Future<Output = anyhow::Result<T>>,
    is_ended_by_ctrl_c: impl Fn() -> bool,
) -> anyhow::Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let interrupt =
        async { while tokio::signal::ctrl_c().await.is_ok() && !is_ended_by_ctrl_c() {} };
    let result = runtime.block_on(async {
        tokio::select! {
            result = command => result,
            () = interrupt => Err(error::Interrupted.into()),
        }
    });
    // A thread that waits for input never ends.
    runtime.shutdown_background();
    result
}

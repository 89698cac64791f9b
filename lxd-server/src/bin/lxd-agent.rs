//! The program `lxd-agent`. Guests run it from a small share, so it is static and does not use the daemon's library.

fn main() -> std::process::ExitCode {
    machines::Role::main()
}

//! Starts containers and opens their consoles and listeners with liblxc. Only helper processes load it: the daemon neither links nor
//! maps it.

#![allow(unsafe_code, reason = "liblxc is a C library")]

use std::ffi::{CString, c_char, c_int, c_void};
use std::os::fd::{FromRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::ptr::null;

use libloading::Library;

use crate::process::wait_until;

type Unused = *const c_void;

/// The beginning of the public `struct lxc_container` of lxccontainer.h. It is valid for all versions since 4.0.5,
/// and up to `console_getfd` for those since 1.0. Fields that are not used are untyped.
#[repr(C)]
struct Container {
    unused_1: [Unused; 5], // name, configfile, pidfile, slock, privlock
    numthreads: c_int,
    unused_2: [Unused; 2], // lxc_conf, error_string
    error_num: c_int,
    daemonize: bool,
    unused_3: [Unused; 7], // config_path, is_defined, state, is_running, freeze, unfreeze, init_pid
    load_config: unsafe extern "C" fn(*mut Self, *const c_char) -> bool,
    start: unsafe extern "C" fn(*mut Self, c_int, *const *const c_char) -> bool,
    unused_4: [Unused; 2], // startl, stop
    want_daemonize: unsafe extern "C" fn(*mut Self, bool) -> bool,
    want_close_all_fds: unsafe extern "C" fn(*mut Self, bool) -> bool,
    unused_5: [Unused; 22], // from config_file_name to clone
    console_getfd: unsafe extern "C" fn(*mut Self, *mut c_int, *mut c_int) -> c_int,
    unused_6: [Unused; 23], // from console to seccomp_notify_fd
    seccomp_notify_fd_active: unsafe extern "C" fn(*mut Self) -> c_int,
}

type New = unsafe extern "C" fn(*const c_char, *const c_char) -> *mut Container;

/// Starts the container `id` and returns when its init runs. Its monitor is a new process in the background.
///
/// liblxc forks, so this process must be single-threaded. It must end soon, because nothing is freed.
pub(crate) fn start(id: &str, directory: &Path, config: &Path) -> Result<(), String> {
    let config = text(config.as_os_str().as_bytes());
    open(id, directory, |container| {
        // SAFETY: liblxc copies the string. See `Container` for its layout.
        unsafe {
            if !((*container).load_config)(container, config.as_ptr()) {
                return Err("liblxc rejects the configuration".to_owned());
            }
            ((*container).want_daemonize)(container, true);
            ((*container).want_close_all_fds)(container, true);
            if !((*container).start)(container, 0, null()) {
                return Err(format!("liblxc failed with code {}", (*container).error_num));
            }
        }
        Ok(())
    })
}

/// Returns whether liblxc can parse a configuration.
pub(crate) fn accepts(config: &Path) -> Result<bool, String> {
    let config = text(config.as_os_str().as_bytes());
    open("lxd-trial", Path::new("/run"), |container| {
        // SAFETY: liblxc copies the string. See `Container` for its layout.
        Ok(unsafe { ((*container).load_config)(container, config.as_ptr()) })
    })
}

/// Opens the console of the running container `id`. Returns the near end of a terminal that the monitor connects with
/// it, and a descriptor with which that remains so until it is closed.
pub(crate) fn open_console(id: &str, directory: &Path) -> Result<[OwnedFd; 2], String> {
    open(id, directory, |container| {
        let mut number = 0;
        let mut near = -1;
        let mut lease = -1;
        // The monitor may not have noticed yet that its last user has closed it.
        let is_open = wait_until(|| {
            // SAFETY: the numbers live until the call returns.
            lease =
                unsafe { ((*container).console_getfd)(container, &raw mut number, &raw mut near) };
            lease >= 0 && near >= 0
        });
        if !is_open {
            return Err("the console is in use".to_owned());
        }
        // SAFETY: the returned descriptors are new.
        Ok(unsafe { [OwnedFd::from_raw_fd(near), OwnedFd::from_raw_fd(lease)] })
    })
}

/// Opens the listener for the intercepted system calls of the running container `id`.
///
/// liblxc could also pass each call on to a proxy, but its monitor would then serve nothing else until the answer.
pub(crate) fn listener(id: &str, directory: &Path, config: &Path) -> Result<OwnedFd, String> {
    let config = text(config.as_os_str().as_bytes());
    open(id, directory, |container| {
        // SAFETY: liblxc copies the string. See `Container` for its layout.
        let listener = unsafe {
            // liblxc only asks the monitor for a container with a configuration.
            ((*container).load_config)(container, config.as_ptr());
            ((*container).seccomp_notify_fd_active)(container)
        };
        if listener < 0 {
            return Err("the monitor has no listener for system calls".to_owned());
        }
        // SAFETY: the returned descriptor is new.
        Ok(unsafe { OwnedFd::from_raw_fd(listener) })
    })
}

/// Loads liblxc and passes the container `id` to `action`.
fn open<T>(
    id: &str,
    directory: &Path,
    action: impl FnOnce(*mut Container) -> Result<T, String>,
) -> Result<T, String> {
    let [id, directory] = [id.as_bytes(), directory.as_os_str().as_bytes()].map(text);
    // SAFETY: liblxc's constructors have no preconditions.
    let library = unsafe { Library::new("liblxc.so.1") };
    let library = library.map_err(|error| format!("liblxc 4.0.5 or later is required: {error}"))?;
    // SAFETY: this is its type in lxccontainer.h.
    let new = unsafe { library.get::<New>(c"lxc_container_new") };
    let new = new.map_err(|error| error.to_string())?;
    // SAFETY: liblxc copies the strings. The returned container lives until the end of the process.
    let container = unsafe { new(id.as_ptr(), directory.as_ptr()) };
    if container.is_null() {
        return Err("liblxc cannot create a container".to_owned());
    }
    action(container)
}

fn text(bytes: &[u8]) -> CString {
    CString::new(bytes).expect("arguments of programs contain no NUL")
}

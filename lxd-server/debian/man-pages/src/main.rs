//! `man-pages GUIDE FOLDER` writes the man pages of section 7 to an existing folder.

use std::path::PathBuf;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    let arguments = Vec::from_iter(env::args_os().skip(1).map(PathBuf::from));
    let [guide, folder] = &arguments[..] else {
        return Err(io::Error::other("Usage: man-pages GUIDE FOLDER"));
    };

    for (file, text) in man_pages::pages(guide)? {
        fs::write(folder.join(file), text)?;
    }

    Ok(())
}

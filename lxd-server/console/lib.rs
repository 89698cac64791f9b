//! The files of the web console and of the manual, which `build.rs` builds from `src/` and `man/guide`.

use std::io::{self, Read};

use flate2::read::GzDecoder;

/// The console of this build.
pub static BUNDLE: Bundle = include!(concat!(env!("OUT_DIR"), "/console.rs"));

/// The manual of this build, as a site.
pub static MANUAL: Bundle = include!(concat!(env!("OUT_DIR"), "/manual.rs"));

/// The outcome of building the console or the manual.
#[derive(Clone, Copy, Debug)]
pub enum Bundle {
    Files(&'static [File]),
    /// The build lacked a tool or the packages. The text names the cause and the remedy.
    Missing(&'static str),
}

/// A file of a bundle.
#[derive(Debug)]
pub struct File {
    pub name: &'static str,
    pub gzip: &'static [u8],
}

impl File {
    /// Returns whether the name contains a hash of the content, as in `main-5QXJ2M7A.js`.
    pub fn is_immutable(&self) -> bool {
        ![".html", ".json", ".txt"].iter().any(|extension| self.name.ends_with(extension))
    }

    /// Returns the original content.
    pub fn decompress(&self) -> io::Result<Vec<u8>> {
        let mut content = Vec::new();
        GzDecoder::new(self.gzip).read_to_end(&mut content)?;
        Ok(content)
    }
}

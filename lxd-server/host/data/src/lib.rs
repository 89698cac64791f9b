//! The storage pools and volumes of a host, and the formats in which their data arrives and leaves: images, exports and
//! restic's repositories.

pub mod allowance;
mod attributes;
pub mod export;
pub mod gzip;
pub mod image;
pub mod restic;
pub mod storage;
mod tar;

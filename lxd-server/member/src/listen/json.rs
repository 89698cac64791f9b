//! JSON in responses and events.

use serde::Serialize;

/// Returns the value's JSON on one line, including the newline.
pub fn line(value: &impl Serialize) -> Vec<u8> {
    let mut line = Vec::with_capacity(256);
    serde_json::to_writer(&mut line, value).expect("API types have string keys and are infallible");
    line.push(b'\n');
    line
}

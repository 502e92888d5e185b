//! Uploads and downloads files of any size in bounded memory. Both continue after the loss of a host or gateway.

mod checksums;
mod pipeline;
mod reader;
mod writer;

pub use checksums::Checksums;
pub use reader::FileReader;
pub use writer::{FileWriter, UploadOptions};

/// Returns the usual media type for a path's extension, or `application/octet-stream`.
pub fn content_type_of(path: &str) -> &'static str {
    mime_guess::from_path(path).first_raw().unwrap_or("application/octet-stream")
}

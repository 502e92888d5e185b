//! The form in which a mail lies in a room: a file, and a queue item that names the file.

/// Maximum size of a mail as its sender transmits it.
pub const MAX_MAIL_BYTES: usize = 25 << 20;
/// Maximum size of a mail's file, which also has the headers of its delivery.
pub const MAX_MAIL_FILE_BYTES: usize = MAX_MAIL_BYTES + (4 << 10);
/// Folder of the files.
pub const MAIL_FOLDER: &str = ".mail/";
/// The item's header that holds the file's path.
pub const MAIL_FILE_HEADER: &str = "mail-file";
/// The participant that writes the file and sends the item.
pub const MAIL_PARTICIPANT: &str = "conclave-mail";

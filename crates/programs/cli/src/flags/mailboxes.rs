//! Flags of `conclave mailboxes …`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use conclave_types::RoomName;

use super::client::parse_key_value_pair;

#[derive(Debug, Clone, Subcommand)]
pub enum MailboxesCommand {
    /// Give a room a mail address
    Create {
        #[command(flatten)]
        target: MailboxArgs,
        /// Queue that gets one item for each mail
        #[arg(long)]
        queue: String,
        /// Take mail from any sender, not only from the room's participants
        #[arg(long)]
        public: bool,
        /// Also store each attachment as a file of its own
        #[arg(long)]
        save_attachments: bool,
        /// Label of the mailbox; may be repeated
        #[arg(long = "annotation", value_name = "KEY=VALUE", value_parser = parse_key_value_pair)]
        annotations: Vec<(String, String)>,
    },
    /// List mailboxes
    List {
        /// Name of the room; without it, all rooms
        room: Option<RoomName>,
    },
    /// Print one mailbox
    Get(MailboxArgs),
    /// Change a mailbox, or move it to another room
    Update {
        #[command(flatten)]
        target: MailboxArgs,
        /// Room that gets the mail from now on
        #[arg(long, value_name = "ROOM")]
        move_to: Option<String>,
        /// Queue that gets the mail from now on
        #[arg(long)]
        queue: Option<String>,
        /// Take mail from any sender; `--public=false` ends this
        #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        public: Option<bool>,
        /// Also store each attachment as a file of its own; `--save-attachments=false` ends this
        #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        save_attachments: Option<bool>,
        /// Label that replaces all earlier ones; may be repeated
        #[arg(long = "annotation", value_name = "KEY=VALUE", value_parser = parse_key_value_pair)]
        annotations: Vec<(String, String)>,
    },
    /// Defer all mail from and to a mailbox
    Pause(MailboxArgs),
    /// Let a paused mailbox work again
    Resume(MailboxArgs),
    /// Delete a mailbox; the mail in its room stays
    Delete(MailboxArgs),
    /// Send a mail from a mailbox's address
    Send(SendMailArgs),
    /// List the results of a mailbox's outgoing mail, newest first
    Sent {
        #[command(flatten)]
        target: MailboxArgs,
        /// Maximum number of results
        #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
        limit: u32,
    },
}

#[derive(Debug, Clone, Args)]
pub struct MailboxArgs {
    /// Name of the room
    pub room: RoomName,
    /// Mail address of the mailbox
    pub mailbox: String,
}

#[derive(Debug, Clone, Args)]
pub struct SendMailArgs {
    #[command(flatten)]
    pub target: MailboxArgs,
    /// Address of a recipient; may be repeated
    #[arg(long, value_name = "ADDRESS", required = true)]
    pub to: Vec<String>,
    /// Subject of the mail
    #[arg(long)]
    pub subject: Option<String>,
    /// Body, as plain text
    #[arg(long, required_unless_present = "file")]
    pub text: Option<String>,
    /// Message id of the mail that this one answers
    #[arg(long, value_name = "ID")]
    pub in_reply_to: Option<String>,
    /// File with a complete message, including its headers; `-` for standard input
    #[arg(long, conflicts_with_all = ["subject", "text", "in_reply_to"])]
    pub file: Option<PathBuf>,
}

//! Selects the room topics that a subscriber requested and is allowed to see.

use conclave_auth::Claims;
use conclave_proto::v1::Topic;
use conclave_types::{FilePath, KeyPrefix};

use crate::events::hub::EventSubject;
use crate::faults::Fault;
use crate::scope;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Topics {
    /// True to include document events, but only for the paths that the caller may open.
    pub documents: bool,
    pub messages: bool,
    pub queues: bool,
    pub participants: bool,
    /// True to include changes of the room's key-value state, but only for the keys that the caller may read.
    pub state: bool,
    /// True to include changes of files, but only for the paths that the caller may read.
    pub files: bool,
    /// Limits the changes of files to the paths with this prefix.
    pub file_prefix: Option<KeyPrefix>,
}

impl Topics {
    /// Selects the topics in `named`, and checks that the caller has the permission for each. If `named` is empty,
    /// selects all topics for which the caller has permission.
    pub fn of(claims: &Claims, named: &[Topic]) -> Result<Topics, Fault> {
        if named.is_empty() {
            return Ok(Topics {
                documents: claims.may_open_any_document(),
                messages: claims.may_read_messages(),
                queues: claims.may_list_queues(),
                participants: claims.may_list_participants(),
                state: claims.may_read_any_state_entry(),
                files: claims.may_read_any_file(),
                file_prefix: None,
            });
        }
        let mut topics = Topics::default();
        for topic in named {
            match topic {
                Topic::Documents => {
                    scope::check_may_open_any_document(claims)?;
                    topics.documents = true;
                }
                Topic::Messages => {
                    scope::check_may_read_messages(claims)?;
                    topics.messages = true;
                }
                Topic::Queues => {
                    scope::check_may_list_queues(claims)?;
                    topics.queues = true;
                }
                Topic::Participants => {
                    scope::check_may_list_participants(claims)?;
                    topics.participants = true;
                }
                Topic::State => {
                    scope::check_may_read_any_entry(claims)?;
                    topics.state = true;
                }
                Topic::Files => {
                    scope::check_may_read_any_file(claims)?;
                    topics.files = true;
                }
                Topic::Unspecified => return Err(Fault::field_invalid("topics", "holds a value that is not a Topic")),
            }
        }
        Ok(topics)
    }

    /// Parses the topic numbers of a request.
    pub fn named(topics: &[i32]) -> Result<Vec<Topic>, Fault> {
        let topic = |topic: &i32| {
            Topic::try_from(*topic).map_err(|_| Fault::field_invalid("topics", "holds a value that is not a Topic"))
        };
        topics.iter().map(topic).collect()
    }

    pub fn sees_file(&self, path: &FilePath, claims: &Claims) -> bool {
        let is_watched = self.file_prefix.as_ref().is_none_or(|prefix| path.as_str().starts_with(prefix.as_str()));
        self.files && is_watched && claims.may_read_file(path.as_str())
    }

    /// True if the subscriber should receive an event with this subject. Always false for events about participants,
    /// which reach the subscriber through a separate channel.
    pub fn want(&self, about: &EventSubject, claims: &Claims) -> bool {
        match about {
            EventSubject::Document(path) => self.documents && claims.may_open_document(path),
            EventSubject::Renamed { from, to } => {
                self.documents && (claims.may_open_document(from) || claims.may_open_document(to))
            }
            EventSubject::Messages => self.messages,
            EventSubject::Queues => self.queues,
            EventSubject::Entry(key) => self.state && claims.may_read_state_entry(key),
            EventSubject::File(subject) => subject.suits(|path| self.sees_file(path, claims)),
            EventSubject::Participants | EventSubject::Ephemeral | EventSubject::Progress => false,
        }
    }
}

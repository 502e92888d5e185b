//! Prints the command that undoes a deletion. It goes to standard error, and only to a terminal.

use std::io::{IsTerminal, Write};

use conclave_client::{Client, ClientError};
use conclave_proto::v1;
use conclave_types::TrashId;

use super::credential;
use super::print::quote_for_shell;
use crate::contexts::settings::{self, Kind};

pub fn is_wanted() -> bool {
    std::io::stderr().is_terminal()
}

/// Offers `conclave` with these words, for the cluster that this process has talked to.
pub fn offer(words: &[&str]) {
    if is_wanted() {
        let arguments = std::env::args_os().map(|argument| argument.to_string_lossy().into_owned());
        // A closed terminal must not make the deletion count as failed.
        let _ = writeln!(std::io::stderr(), "{}", line(words, arguments));
    }
}

/// Offers to bring back one entry inside `parent`. A deletion that has made no entry has an empty id.
pub fn offer_entry(parent: &str, trash_id: &str) {
    if !trash_id.is_empty() {
        offer(&["trash", "restore", room_of(parent), trash_id]);
    }
}

/// Runs a call that moves tables to the trash without naming their entries, and offers to bring those back.
pub async fn around_tables<T>(
    client: &Client,
    parent: &str,
    call: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ClientError> {
    let filter = Some(v1::TrashFilter { kind: v1::TrashKind::Table.into(), ..Default::default() });
    let request = v1::ListTrashRequest { parent: parent.to_owned(), filter, ..Default::default() };
    let entries = async || client.list_all(request.clone(), |page| page.entries).await.ok();
    let before = if is_wanted() { entries().await } else { None };
    let answer = call.await?;
    if let Some(before) = before {
        let mut deletions = Deletions::default();
        let mut after = entries().await.unwrap_or_default();
        after.retain(|entry| before.iter().all(|known| known.id != entry.id));
        after.iter().for_each(|entry| deletions.add(&entry.id, &entry.path));
        deletions.offer(client, parent).await;
    }
    Ok(answer)
}

/// The entries that many deletions of files, or of tables, have made in one room.
#[derive(Default)]
pub struct Deletions {
    /// The lowest and the highest id.
    range: Option<(TrashId, TrashId)>,
    count: u64,
    /// The deepest folder that holds all paths, with its slash.
    folder: String,
}

impl Deletions {
    pub fn add(&mut self, trash_id: &str, path: &str) {
        let Ok(id) = trash_id.parse::<TrashId>() else { return };
        let (first, last) = self.range.unwrap_or((id, id));
        let known = if self.range.is_some() { self.folder.as_str() } else { path };
        let folders = path.rmatch_indices('/').map(|(index, _)| &path[..=index]);
        self.folder = folders.into_iter().find(|folder| known.starts_with(folder)).unwrap_or_default().to_owned();
        let number = |id: &TrashId| id.revision();
        self.range = Some((std::cmp::min_by_key(first, id, number), std::cmp::max_by_key(last, id, number)));
        self.count += 1;
    }

    pub async fn offer(self, client: &Client, parent: &str) {
        let Some((first, last)) = self.range.filter(|_| is_wanted()) else { return };
        let mut selection = vec![if first == last { first.to_string() } else { format!("{first}-{last}") }];
        // Other changes lie within the range, and may be deletions that must stay.
        if last.revision().0 - first.revision().0 >= self.count {
            selection.push(format!("--kind={}", if matches!(first, TrashId::Room(_)) { "file" } else { "table" }));
            selection.extend((!self.folder.is_empty()).then(|| format!("--prefix={}", self.folder)));
            selection.extend(credential::caller(client).await.map(|own| format!("--deleter={}", own.participant)));
        }
        let selection = selection.iter().map(String::as_str);
        offer(&["trash", "restore", room_of(parent)].into_iter().chain(selection).collect::<Vec<_>>());
    }
}

fn room_of(parent: &str) -> &str {
    parent.trim_start_matches("rooms/")
}

/// Repeats the flags among `arguments` that choose the cluster. Only names those that give a credential.
fn line(words: &[&str], arguments: impl Iterator<Item = String>) -> String {
    let known = settings::ALL.iter().filter_map(|setting| Some((setting.flag?, setting.kind)));
    let known: Vec<_> = known.chain([("context", Kind::Text), ("api-key", Kind::Secret)]).collect();
    let mut command: Vec<String> = words.iter().map(|word| quoted(word)).collect();
    let mut advice = String::new();
    let mut arguments = arguments.take_while(|argument| argument != "--");
    while let Some(argument) = arguments.next() {
        let (flag, value) = argument.split_once('=').map_or((&*argument, None), |(flag, value)| (flag, Some(value)));
        let Some((_, kind)) = known.iter().find(|(name, _)| flag.strip_prefix("--") == Some(name)) else { continue };
        let value = value.map(str::to_owned).or_else(|| arguments.next()).unwrap_or_default();
        match kind {
            Kind::Secret => advice.extend([", with the same ", flag]),
            Kind::Text | Kind::File => command.push(quoted(&format!("{flag}={value}"))),
        }
    }
    format!("to undo this{advice}: conclave {}", command.join(" "))
}

fn quoted(word: &str) -> String {
    match word.split_once('=').filter(|_| word.starts_with("--")) {
        Some((flag, value)) => format!("{}={}", quote_for_shell(flag), quote_for_shell(value)),
        None => quote_for_shell(word),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_is_quoted_and_repeats_the_connection_but_no_credential() {
        let given = "conclave rooms delete --context prod --token secret --tls-ca=my;ca --etag 4 -- --address x";
        let words = ["trash", "restore", "--prefix=it's $(a)/"];
        assert_eq!(
            line(&words, given.split(' ').map(str::to_owned)),
            r"to undo this, with the same --token: conclave trash restore --prefix='it'\''s $(a)/' --context=prod --tls-ca='my;ca'"
        );
    }

    #[test]
    fn deletions_span_their_ids_as_numbers_and_keep_the_common_folder() {
        let mut deletions = Deletions::default();
        for (id, path) in [("10", "a/bc/d/1"), ("", "z"), ("9", "a/bc/2"), ("100", "a/b/3")] {
            deletions.add(id, path);
        }
        let (first, last) = deletions.range.unwrap();
        assert_eq!(
            (format!("{first}-{last}").as_str(), deletions.count, deletions.folder.as_str()),
            ("9-100", 3, "a/")
        );
        deletions.add("101", "a");
        assert_eq!(deletions.folder, "");
    }
}

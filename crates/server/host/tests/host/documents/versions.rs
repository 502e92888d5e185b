//! Tests that saved document versions can be read, compared and restored while clients keep editing.

use std::time::Duration;

use conclave_proto::status::metadata_of;
use conclave_proto::time::timestamp;
use conclave_proto::v1::restore_document_request::Target;
use conclave_types::Timestamp;

use super::*;
use crate::cluster::{ClusterConfig, THREE_HOSTS};

impl Caller {
    pub(crate) async fn save(&self, label: &str) -> Result<u64, Status> {
        self.create_labeled_version(label, "").await
    }

    async fn create_labeled_version(&self, label: &str, request_id: &str) -> Result<u64, Status> {
        let (name, label, request_id) = (NOTES.into(), label.into(), request_id.into());
        let request = self.request(v1::CreateDocumentVersionRequest { name, label, request_id });
        Ok(self.documents().create_document_version(request).await?.into_inner().version)
    }

    async fn versions(&self) -> Vec<v1::DocumentVersion> {
        let request = v1::ListDocumentVersionsRequest { parent: NOTES.into(), ..Default::default() };
        self.documents().list_document_versions(self.request(request)).await.unwrap().into_inner().versions
    }

    async fn delete_version(&self, version: u64) -> Result<u64, Status> {
        let request = v1::DeleteDocumentVersionRequest { name: NOTES.into(), version, ..Default::default() };
        Ok(self.documents().delete_document_version(self.request(request)).await?.into_inner().revision)
    }

    async fn document_json_at_version(&self, version: u64) -> Result<String, Status> {
        let request = v1::DescribeDocumentRequest { name: NOTES.into(), version, ..Default::default() };
        Ok(self.documents().describe_document(self.request(request)).await?.into_inner().json)
    }

    async fn diff(&self, from_version: u64, to_version: u64) -> Result<v1::DiffDocumentResponse, Status> {
        let request = v1::DiffDocumentRequest { name: NOTES.into(), from_version, to_version, ..Default::default() };
        Ok(self.documents().diff_document(self.request(request)).await?.into_inner())
    }

    pub(crate) async fn restore(
        &self,
        target: Target,
        request_id: &str,
    ) -> Result<v1::RestoreDocumentResponse, Status> {
        let (name, request_id) = (NOTES.into(), request_id.into());
        let request =
            self.request(v1::RestoreDocumentRequest { name, target: Some(target), request_id, if_revision: 0 });
        Ok(self.documents().restore_document(request).await?.into_inner())
    }
}

#[tokio::test]
async fn version_keeps_the_content_from_when_it_was_saved() {
    let (_cluster, ada) = lab().await;
    let mut author = replica(1);
    ada.push(NOTES, author.insert(TEXT, 0, "the first draft").unwrap()).await.unwrap();
    let first = ada.create_labeled_version("draft", "s1").await.unwrap();
    ada.push(NOTES, author.delete(TEXT, 4, 5).unwrap()).await.unwrap();
    ada.push(NOTES, author.insert(TEXT, 4, "second").unwrap()).await.unwrap();
    assert_eq!(ada.create_labeled_version("draft", "s1").await.unwrap(), first, "made once");
    let second = ada.save("").await.unwrap();

    assert_eq!(ada.document_json_at_version(first).await.unwrap(), r#"{"text":"the first draft"}"#);
    assert_eq!(ada.document_json_at_version(second).await.unwrap(), ada.document_json_at_version(0).await.unwrap());
    let versions = ada.versions().await;
    let told = |version: &v1::DocumentVersion| (version.version, version.label.clone(), version.author.clone());
    let expected = [(second, String::new(), "ada".to_owned()), (first, "draft".to_owned(), "ada".to_owned())];
    assert_eq!(versions.iter().map(told).collect::<Vec<_>>(), expected, "the newest first");
    assert!(versions.iter().all(|version| version.size_bytes > 0 && !version.automatic));

    let diff = ada.diff(first, 0).await.unwrap();
    let change = v1::TextChange { position: 4, deleted: "first".into(), inserted: "second".into() };
    assert_eq!(diff.texts, [v1::TextDiff { root: TEXT.into(), changes: vec![change] }]);
    assert_eq!(diff.patch, "[]");
    assert_eq!(ada.diff(second, 0).await.unwrap().texts, []);

    ada.delete_version(first).await.unwrap();
    assert_eq!(refusal(ada.document_json_at_version(first).await), ErrorReason::VersionNotFound);
    assert_eq!(ada.versions().await.len(), 1);
}

#[tokio::test]
async fn versions_are_listed_in_pages() {
    let (_cluster, ada) = lab().await;
    ada.push(NOTES, replica(1).insert(TEXT, 0, "x").unwrap()).await.unwrap();
    let mut saved = Vec::new();
    for _ in 0..5 {
        saved.push(ada.save("").await.unwrap());
    }
    let (mut listed, mut token) = (Vec::new(), String::new());
    for pages in 1.. {
        let request = v1::ListDocumentVersionsRequest {
            parent: NOTES.into(),
            page_size: 2,
            page_token: token,
            ..Default::default()
        };
        let page = ada.documents().list_document_versions(ada.request(request)).await.unwrap().into_inner();
        listed.extend(page.versions.iter().map(|version| version.version));
        token = page.next_page_token;
        if token.is_empty() {
            assert_eq!(pages, 3);
            break;
        }
    }
    listed.reverse();
    assert_eq!(listed, saved);
}

#[tokio::test]
async fn restore_merges_with_concurrent_edits() {
    let (_cluster, ada) = lab().await;
    let (mut one, mut two) = (replica(1), replica(2));
    ada.push(NOTES, one.insert(TEXT, 0, "First line.\nSecond line.\n").unwrap()).await.unwrap();
    let saved = ada.save("good").await.unwrap();
    ada.push(NOTES, one.delete(TEXT, 0, 12).unwrap()).await.unwrap();
    ada.push(NOTES, one.insert(TEXT, 0, "Nonsense.\n").unwrap()).await.unwrap();
    ada.sync_replica(NOTES, &mut two).await;
    let request = v1::OpenDocumentRequest { name: NOTES.into(), ..Default::default() };
    let mut opened = ada.open_document(request).await.unwrap();
    let mut reader = replica(3);
    opened.until_live(&mut reader).await;

    // Both clients edit their local copies before they receive the restore, so their edits are concurrent with the
    // restore.
    let typed = [one.insert(TEXT, 23, "One.").unwrap(), two.insert(TEXT, 23, "Two.").unwrap()];
    let restored = ada.restore(Target::Version(saved), "r1").await.unwrap();
    for update in typed {
        ada.push(NOTES, update).await.unwrap();
    }
    ada.sync_replica(NOTES, &mut one).await;
    ada.sync_replica(NOTES, &mut two).await;
    assert_eq!(one.text(TEXT), two.text(TEXT));
    assert!(["One.Two.", "Two.One."].map(|end| format!("First line.\nSecond line.\n{end}")).contains(&one.text(TEXT)));
    opened.apply_updates_until_text_is(&mut reader, &one.text(TEXT)).await;

    let again = ada.restore(Target::Version(saved), "r1").await.unwrap();
    assert_eq!(again, restored, "the same request does nothing more to what was typed since");
    assert_eq!(ada.read_document(NOTES).await.text(TEXT), one.text(TEXT));
    // A restore saves the content that it replaces as `previous_version`. Restoring that version undoes the first
    // restore.
    ada.restore(Target::Version(restored.previous_version), "").await.unwrap();
    assert_eq!(ada.read_document(NOTES).await.text(TEXT), "Nonsense.\nSecond line.\n");
    let same = ada.restore(Target::Version(restored.previous_version), "").await.unwrap();
    assert_eq!(same.previous_version, 0, "it reads so already");
}

#[tokio::test]
async fn restore_to_a_time_returns_the_content_of_that_time() {
    let (cluster, ada) = lab().await;
    let mut author = replica(1);
    let now = |cluster: &Cluster| Target::Time(timestamp(cluster.clock(0).right()));
    let before = now(&cluster);
    cluster.clock(0).advance(Duration::from_secs(60));
    ada.push(NOTES, author.insert(TEXT, 0, "one").unwrap()).await.unwrap();
    cluster.clock(0).advance(Duration::from_secs(60));
    let one = now(&cluster);
    cluster.clock(0).advance(Duration::from_secs(60));
    ada.save("").await.unwrap();
    ada.push(NOTES, author.insert(TEXT, 3, " two").unwrap()).await.unwrap();
    cluster.clock(0).advance(Duration::from_secs(60));

    assert_eq!(ada.restore(now(&cluster), "").await.unwrap().previous_version, 0, "nothing happened since");
    assert_eq!(refusal(ada.restore(before, "").await), ErrorReason::VersionNotFound);
    ada.restore(one, "").await.unwrap();
    assert_eq!(ada.read_document(NOTES).await.text(TEXT), "one");
    let never = Target::Time(timestamp(Timestamp(1)));
    assert_eq!(refusal(ada.restore(never, "").await), ErrorReason::VersionNotFound);
}

#[tokio::test]
async fn restore_larger_than_the_update_limit_is_applied_completely() {
    let (_cluster, ada) = lab().await;
    let mut author = replica(1);
    let text: String = (0..1_000).map(|line| format!("{line}: {}\n", "all work and no play ".repeat(50))).collect();
    for piece in text.as_bytes().chunks(400_000).rev() {
        let piece = std::str::from_utf8(piece).unwrap();
        ada.push(NOTES, author.insert(TEXT, 0, piece).unwrap()).await.unwrap();
    }
    let saved = ada.save("").await.unwrap();
    ada.push(NOTES, author.delete(TEXT, 0, text.len() as u32).unwrap()).await.unwrap();
    ada.restore(Target::Version(saved), "large").await.unwrap();
    assert!(ada.read_document(NOTES).await.text(TEXT) == text);
}

#[tokio::test]
async fn document_versions_survive_the_loss_of_the_leader_that_created_them() {
    let mut cluster = Cluster::start(THREE_HOSTS).await;
    let (leader, term, ada) = cluster.with_room("lab", "ada").await;
    let mut author = replica(1);
    let mut saved = Vec::new();
    // Write enough text to trigger several document compactions on each replica, and save document versions along the
    // way.
    for letter in ["a", "b", "c", "d", "e", "f"] {
        for _ in 0..3 {
            ada.push(NOTES, author.insert(TEXT, 0, &letter.repeat(30_000)).unwrap()).await.unwrap();
        }
        saved.push((ada.save(letter).await.unwrap(), author.text(TEXT)));
    }
    cluster.kill(leader).await;
    let (leader, _) = cluster.wait_for_next_leader("lab", term).await;
    let ada = cluster.caller(leader, "ada").await;
    for (version, text) in &saved {
        assert!(
            ada.document_json_at_version(*version).await.unwrap() == format!("{{\"text\":{text:?}}}"),
            "version {version}"
        );
    }
    ada.restore(Target::Version(saved[0].0), "").await.unwrap();
    assert!(ada.read_document(NOTES).await.text(TEXT) == saved[0].1);
}

#[tokio::test]
async fn edited_document_gets_an_automatic_version() {
    let soon = ClusterConfig { version_interval: Some(Duration::from_millis(1)), ..ONE_HOST };
    let cluster = Cluster::start(soon).await;
    let ada = cluster.caller_at_leader("lab", "ada").await;
    ada.create_room("lab").await.unwrap();
    let mut author = replica(1);
    ada.push(NOTES, author.insert(TEXT, 0, "kept").unwrap()).await.unwrap();
    let waiting = async {
        while ada.versions().await.is_empty() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(PATIENCE, waiting).await.expect("no version was made");
    let versions = ada.versions().await;
    assert!(versions.len() == 1 && versions[0].automatic && versions[0].author.is_empty(), "{versions:?}");
    assert_eq!(ada.document_json_at_version(versions[0].version).await.unwrap(), r#"{"text":"kept"}"#);
    let revision = ada.get_room("lab").await.unwrap().revision;
    assert_eq!(revision, versions[0].version, "nothing more is written for a document that nobody edits");
}

#[tokio::test]
async fn error_for_an_invalid_document_version_request_names_the_invalid_field() {
    let (cluster, ada) = lab().await;
    assert_eq!(refusal(ada.save("").await), ErrorReason::DocumentNotFound);
    assert_eq!(refusal(ada.restore(Target::Version(1), "").await), ErrorReason::DocumentNotFound);
    ada.push(NOTES, replica(1).insert(TEXT, 0, "x").unwrap()).await.unwrap();
    let saved = ada.save(&"ä".repeat(128)).await.unwrap();
    let field = |status: Status| metadata_of(&status).remove("field").unwrap_or_default();
    assert_eq!(field(ada.save(&"x".repeat(257)).await.unwrap_err()), "label");
    assert_eq!(field(ada.save("two\nlines").await.unwrap_err()), "label");
    assert_eq!(field(ada.create_labeled_version("", &"x".repeat(65)).await.unwrap_err()), "request_id");
    assert_eq!(field(ada.delete_version(0).await.unwrap_err()), "version");
    assert_eq!(field(ada.diff(0, saved).await.unwrap_err()), "from_version");
    assert_eq!(field(ada.restore(Target::Version(0), "").await.unwrap_err()), "version");
    let nothing = v1::RestoreDocumentRequest { name: NOTES.into(), ..Default::default() };
    assert_eq!(field(ada.documents().restore_document(ada.request(nothing)).await.unwrap_err()), "target");
    for refused in [
        refusal(ada.delete_version(saved + 1).await),
        refusal(ada.diff(saved, saved + 1).await),
        refusal(ada.document_json_at_version(saved - 1).await),
        refusal(ada.restore(Target::Version(saved + 1), "").await),
    ] {
        assert_eq!(refused, ErrorReason::VersionNotFound);
    }

    let sync = PathRights::Paths([GrantedPath { pattern: "*".into(), read_only: true }].into());
    let reader = ada.claiming(Claims { rights: Rights { sync, ..Default::default() }, ..cluster.claims("bob") });
    assert_eq!((reader.versions().await.len(), reader.diff(saved, 0).await.unwrap().patch.as_str()), (1, "[]"));
    assert!(reader.document_json_at_version(saved).await.is_ok());
    for refused in [
        refusal(reader.save("").await),
        refusal(reader.delete_version(saved).await),
        refusal(reader.restore(Target::Version(saved), "").await),
    ] {
        assert_eq!(refused, ErrorReason::ScopeMissing);
    }
}

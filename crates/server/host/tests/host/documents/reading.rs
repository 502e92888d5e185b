//! Tests reading documents of any size as JSON, in pages or by JSON Pointer.

use conclave_proto::status::metadata_of;
use conclave_types::limits::MAX_JSON_BYTES;
use prost::Message;
use serde_json::{Value, json};

use super::*;

/// Default maximum message size of a gRPC client.
const STOCK_MESSAGE_BYTES: usize = 4 << 20;

impl Caller {
    async fn read(&self, request: v1::DescribeDocumentRequest) -> Result<v1::DescribeDocumentResponse, Status> {
        Ok(self.documents().describe_document(self.request(request)).await?.into_inner())
    }

    async fn value(&self, pointer: &str) -> Result<Value, Status> {
        let request = v1::DescribeDocumentRequest { name: NOTES.into(), pointer: pointer.into(), ..Default::default() };
        Ok(serde_json::from_str(&self.read(request).await?.json).unwrap())
    }

    /// Reads the remaining pages. Returns the complete JSON and the number of pages read.
    async fn read_remaining_pages(&self, mut request: v1::DescribeDocumentRequest, mut json: String) -> (String, u32) {
        let mut pages = 0;
        while !request.page_token.is_empty() {
            let page = self.read(request.clone()).await.unwrap();
            assert!(page.encoded_len() <= STOCK_MESSAGE_BYTES);
            json.push_str(&page.json);
            (request.page_token, pages) = (page.next_page_token, pages + 1);
        }
        (json, pages)
    }
}

fn first_json_page_request(page_bytes: u32) -> v1::DescribeDocumentRequest {
    v1::DescribeDocumentRequest { name: NOTES.into(), page_bytes, ..Default::default() }
}

#[tokio::test]
async fn json_pointer_selects_one_value_of_a_document() {
    let (_cluster, ada) = lab().await;
    let patch = r#"[{"op":"add","path":"/board","value":{"cards":[{"at":1766519176000}],"a/b":""}}]"#;
    let request = v1::PatchDocumentRequest { name: NOTES.into(), patch: patch.into(), ..Default::default() };
    ada.documents().patch_document(ada.request(request)).await.unwrap();
    assert_eq!(ada.describe(NOTES).await.unwrap().json, r#"{"board":{"a/b":"","cards":[{"at":1766519176000}]}}"#);
    assert_eq!(ada.value("/board/cards/0").await.unwrap(), json!({"at": 1_766_519_176_000_u64}));
    assert_eq!(ada.value("/board/a~1b").await.unwrap(), json!(""));
    for pointer in ["/bored", "/board/cards/1", "board"] {
        let refused = ada.value(pointer).await.unwrap_err();
        assert_eq!(metadata_of(&refused)["field"], "pointer", "{pointer}");
    }
}

#[tokio::test]
async fn json_pages_show_one_revision_despite_concurrent_writes_and_reads() {
    let (_cluster, ada) = lab().await;
    let mut author = replica(1);
    ada.push(NOTES, author.insert(TEXT, 0, &"🌍é\n".repeat(1_000)).unwrap()).await.unwrap();
    let expected = ada.describe(NOTES).await.unwrap().json;

    let mut request = first_json_page_request(1_024);
    let page = ada.read(request.clone()).await.unwrap();
    assert!(page.json.len() <= 1_024);
    request.page_token = page.next_page_token;
    ada.push(NOTES, author.insert(TEXT, 0, "later ").unwrap()).await.unwrap();
    // Start a second paged read. The second read evicts the JSON that the host cached for the first read.
    let other = ada.read(first_json_page_request(2_048)).await.unwrap();
    let (json, pages) = ada.read_remaining_pages(request, page.json).await;
    assert_eq!((json, pages), (expected, 7));

    let request = v1::DescribeDocumentRequest { page_token: other.next_page_token, ..first_json_page_request(0) };
    let (json, pages) = ada.read_remaining_pages(request, other.json).await;
    assert_eq!((json, pages), (ada.describe(NOTES).await.unwrap().json, 1));
}

#[tokio::test]
async fn oversized_json_is_refused_with_a_hint_and_can_be_read_in_pages() {
    let (_cluster, ada) = lab().await;
    let mut author = replica(1);
    for _ in 0..9 {
        ada.push(NOTES, author.insert(TEXT, 0, &"0123456789abcdef".repeat(31_250)).unwrap()).await.unwrap();
    }
    let refused = ada.describe(NOTES).await.unwrap_err();
    assert_eq!(metadata_of(&refused)["limit"], MAX_JSON_BYTES.to_string());
    assert!(refused.message().contains("page_bytes"), "{}", refused.message());
    let page = ada.read(first_json_page_request(u32::MAX)).await.unwrap();
    assert!(page.json.len() == MAX_JSON_BYTES && page.encoded_len() <= STOCK_MESSAGE_BYTES);
    let request = v1::DescribeDocumentRequest { page_token: page.next_page_token, ..first_json_page_request(u32::MAX) };
    let (json, pages) = ada.read_remaining_pages(request, page.json).await;
    let json: Value = serde_json::from_str(&json).unwrap();
    assert_eq!((json[TEXT].as_str().map(str::len), pages), (Some(9 * 500_000), 1));
}

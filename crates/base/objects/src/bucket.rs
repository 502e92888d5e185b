//! Signs and sends the requests for which `object_store` has no method.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use http::{Method, Request, StatusCode};
use md5::{Digest, Md5};
use object_store::aws::{AmazonS3, AwsAuthorizer};
use object_store::client::HttpClient;
use object_store::path::Path;
use object_store::signer::Signer;

use crate::xml::Element;
use crate::{ObjectError, error};

pub struct Bucket {
    pub client: AmazonS3,
    pub http: HttpClient,
    pub region: String,
    /// Empty, or ends in a slash.
    pub prefix: String,
}

/// An answer that the store would give again.
pub struct Answer {
    status: StatusCode,
    body: Bytes,
}

impl Bucket {
    /// Sends a request about the object `key`, or about the bucket.
    pub async fn send(
        &self,
        method: Method,
        key: Option<&str>,
        query: &[(&str, &str)],
        body: String,
    ) -> Result<Answer, ObjectError> {
        let path = Path::from(key.map(|key| format!("{}{key}", self.prefix)).unwrap_or_default());
        // The library reveals the address of an object only as a signed URL.
        let mut url = self.client.signed_url(method.clone(), &path, Duration::from_secs(1)).await?;
        url.query_pairs_mut().clear().extend_pairs(query);
        let mut request = Request::builder().method(method).uri(url.as_str());
        if !body.is_empty() {
            request = request.header("content-md5", BASE64_STANDARD.encode(Md5::digest(&body)));
        }
        let mut request = request.body(body.into()).map_err(failure)?;
        let credential = self.client.credentials().get_credential().await?;
        AwsAuthorizer::new(&credential, "s3", &self.region).try_authorize(&mut request, None)?;
        let response = self.http.execute(request).await.map_err(failure)?;
        let answer = Answer { status: response.status(), body: response.into_body().bytes().await.map_err(failure)? };
        if answer.status.is_success() || error::is_final(answer.status.as_u16(), &answer.describe()) {
            return Ok(answer);
        }
        Err(ObjectError::Failed(answer.describe()))
    }

    pub async fn get(&self, key: Option<&str>, query: &[(&str, &str)]) -> Result<Answer, ObjectError> {
        self.send(Method::GET, key, query, String::new()).await
    }
}

impl Answer {
    /// True if the credential lacks a right.
    pub fn is_denied(&self) -> bool {
        self.status == StatusCode::FORBIDDEN
    }

    /// Fails unless the request has succeeded.
    pub fn root(&self) -> Result<Element, ObjectError> {
        if self.status.is_success() { Element::root(&self.body) } else { Err(ObjectError::Refused(self.describe())) }
    }

    fn describe(&self) -> String {
        let texts = Element::root(&self.body).and_then(|error| error.texts(["Code", "Message"]));
        format!("{} {}", self.status, texts.unwrap_or_default().join(" ").escape_debug()).trim_end().to_owned()
    }
}

fn failure(error: impl std::error::Error + Send + Sync + 'static) -> ObjectError {
    object_store::Error::Generic { store: "S3", source: Box::new(error) }.into()
}

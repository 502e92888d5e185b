//! Turns the pages of a list.

use conclave_proto::methods::Paged;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};

use crate::{Client, ClientError};

impl Client {
    /// Returns the page that `request` asks for, and all later ones. The stream ends after an error.
    pub fn pages<R: Paged>(&self, request: R) -> BoxStream<'_, Result<R::Response, ClientError>> {
        let turn = move |request: Option<R>| async move {
            let Some(mut request) = request else { return Ok(None) };
            let page = self.call(request.clone()).await?;
            R::next_page_token(&page).clone_into(request.page_token_mut());
            let has_more = !request.page_token_mut().is_empty();
            Ok(Some((page, has_more.then_some(request))))
        };
        stream::try_unfold(Some(request), turn).boxed()
    }

    /// Returns the items of all pages, as in `client.list_all(request, |page| page.rooms)`.
    pub async fn list_all<R: Paged, T>(
        &self,
        request: R,
        items: impl FnMut(R::Response) -> Vec<T>,
    ) -> Result<Vec<T>, ClientError> {
        self.pages(request).map_ok(items).try_concat().await
    }
}

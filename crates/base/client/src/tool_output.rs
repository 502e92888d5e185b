//! Streams a tool's output without a session.

use conclave_proto::v1::{CallItem, StreamToolRequest, StreamToolResponse};
use tonic::Streaming;

use crate::{Client, ClientError};

/// The output of [`Client::stream_tool`]. Dropping it cancels the call.
#[derive(Debug)]
pub struct ToolOutput(Streaming<StreamToolResponse>);

impl Client {
    /// Calls a tool, and returns when its output begins. The call survives the loss of a host, but not of the gateway.
    pub async fn stream_tool(&self, request: StreamToolRequest) -> Result<ToolOutput, ClientError> {
        Ok(ToolOutput(self.stream(request).await?))
    }
}

impl ToolOutput {
    /// Returns the next item, or `None` after a successful end. Cancel-safe.
    pub async fn next(&mut self) -> Result<Option<CallItem>, ClientError> {
        while let Some(StreamToolResponse { output }) = self.0.message().await? {
            if output.is_some() {
                return Ok(output);
            }
        }
        Ok(None)
    }
}

//! Serves the `y-websocket` protocol, in which each socket carries one document.

use conclave_y_protocols::{Dialect, Message, MessageError};

use super::SocketContext;
use super::closing;
use super::document::{self, EditorConnection};
use super::handshake::Asked;
use super::socket::{Gone, ReadResult, Socket};

pub async fn serve(ctx: &SocketContext, asked: Asked, mut socket: Socket) {
    let close = match ctx.admit(&asked.room, &asked.document, &asked.token).await {
        Ok(admitted) => {
            socket.trust();
            document::serve(ctx, admitted, Dialect::YWebsocket, asked.create, &mut socket).await
        }
        Err(close) => Some(close),
    };
    if let Some(close) = close {
        let denied = close.is_permanent_failure().then(|| Dialect::YWebsocket.denied(&close.reason));
        closing::close(&ctx.core, socket, denied, close).await;
    }
}

impl EditorConnection for Socket {
    async fn read(&mut self) -> ReadResult {
        Socket::read(self).await
    }

    async fn write(&mut self, messages: Vec<Vec<u8>>) -> Result<(), Gone> {
        Socket::write(self, messages).await
    }

    async fn ping(&mut self) -> Result<(), Gone> {
        Socket::ping(self).await
    }

    fn message(bytes: &[u8]) -> Result<Message<'_>, MessageError> {
        Message::read(bytes)
    }
}

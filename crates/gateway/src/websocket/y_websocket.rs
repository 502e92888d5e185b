//! Serves the `y-websocket` protocol, in which each socket carries one document.

use conclave_y_protocols::{Dialect, Message, MessageError};

use super::Desk;
use super::closing;
use super::document::{self, Editing};
use super::handshake::Asked;
use super::socket::{Gone, Heard, Socket};

pub async fn serve(desk: &Desk, asked: Asked, mut socket: Socket) {
    let close = match desk.admit(&asked.room, &asked.document, &asked.token) {
        Ok(admitted) => {
            socket.trust();
            document::serve(desk, admitted, Dialect::YWebsocket, asked.create, &mut socket).await
        }
        Err(close) => Some(close),
    };
    if let Some(close) = close {
        let denied = close.is_final().then(|| Dialect::YWebsocket.denied(&close.reason));
        closing::close(&desk.core, socket, denied, close).await;
    }
}

impl Editing for Socket {
    async fn read(&mut self) -> Heard {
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

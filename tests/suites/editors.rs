//! Tests unmodified Yjs clients over WebSockets, alongside gRPC clients, against a cluster of real processes. The
//! clients are y-websocket and Hocuspocus as published on npm, each in a Node process, and pycrdt in Python.

mod converging;
mod histories;
mod hostile;
mod imported;
mod losses;
mod refusals;
mod releases;
mod scene;
mod versions;

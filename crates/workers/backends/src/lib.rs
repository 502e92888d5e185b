//! Runs tenants' containers on a Docker engine or on Kubernetes, behind one port.
//!
//! Only this crate names `bollard` and `kube`. It knows nothing of rooms, services or tokens. Start with [`Backend`].

mod allowed_images;
mod docker;
mod error;
mod kill;
mod kubernetes;
mod labels;
mod options;
mod packet_filter;
mod port;
mod reference;
mod resolver;
mod spec;
mod streams;
pub mod toolbox;
mod validation;

pub use allowed_images::AllowedImages;
pub use docker::docker;
pub use error::BackendError;
pub use kill::kill;
pub use kubernetes::kubernetes;
pub use options::{Capabilities, DockerOptions, GATEWAY_HOST, KubernetesOptions, Limits, Reach};
pub use packet_filter::{FILTERED, PacketFilter};
pub use port::{
    Backend, Build, Chunks, Connection, Container, Exec, ExecOutput, Image, ImageScope, Images, Input, Logs, Process,
    State, Stop, TerminalSize, Tool,
};
pub use spec::{ContainerSpec, Credential, Labels, Mount, Source};
pub use validation::check;

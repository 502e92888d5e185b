//! Runs tenants' containers on a Docker engine or on Kubernetes, behind one port.
//!
//! Only this crate names `bollard` and `kube`. It knows nothing of rooms, services or tokens. Start with [`Backend`].

mod docker;
mod error;
mod kubernetes;
mod labels;
mod options;
mod port;
mod reference;
mod spec;
mod streams;
mod validation;

pub use docker::docker;
pub use error::BackendError;
pub use kubernetes::kubernetes;
pub use options::{DockerOptions, GATEWAY_HOST, KubernetesOptions, Limits};
pub use port::{
    Backend, Build, Chunks, Connection, Container, Exec, ExecOutput, Image, Images, Input, Logs, Process, State, Stop,
    TerminalSize,
};
pub use spec::{ContainerSpec, Credential, Labels, Mount, Source};

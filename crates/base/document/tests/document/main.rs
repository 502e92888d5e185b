//! Integration tests for documents: malicious updates are rejected, real updates are accepted, and all copies converge.

mod accept;
mod attacks;
mod author;
mod change;
mod clients;
mod compare;
mod convergence;
mod editors;
mod markdown;
mod mutation;
mod nesting;
mod numbers;
mod places;
mod resident;
mod restore;
mod size;
mod split;
mod subdocuments;
mod view;

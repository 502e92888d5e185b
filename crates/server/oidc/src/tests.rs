//! Tests of the public API against a small provider on loopback.

mod keys;
mod provider;
mod recipes;
mod rules;
mod settings;
mod tokens;

//! Compiles and evaluates CEL. Only this module names the crate `cel`.
//!
//! That crate bounds neither the memory of an evaluation nor the cost of a function. [`rewrite`] therefore inserts
//! calls of [`functions`] that pay the [`Meter`] before the work is done, and that [`read`] only those parts of the
//! room which the expression names.

mod functions;
mod read;
mod rewrite;
#[cfg(test)]
mod tests;
mod values;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, LazyLock};

use cel::parser::PrattParser;
use cel::parser::pratt_parser::{Lexer, TokenKind};
use cel::{Context, Env, IdedExpr};
use serde_json::Value;

use crate::json::shorten;
use crate::limits::{MAX_EXPRESSION_BYTES, MAX_EXPRESSION_DEPTH, MAX_EXPRESSION_TOKENS};
use crate::meter::Meter;

/// The variables of every expression.
const VARIABLES: [&str; 7] = ["state", "views", "agents", "actions", "messages", "self", "params"];
/// Replaces `has` before parsing, because the parser's own macro refuses `has(a["b"])`.
const HAS: &str = "HAS";
/// Stack for one level of a syntax tree, and for one token. Both suffice for unoptimized code.
const STACK_BYTES_PER_LEVEL: usize = 128 << 10;
const STACK_BYTES_PER_TOKEN: usize = 16 << 10;
const MIN_STACK_BYTES: usize = 512 << 10;
/// Maximum length of an error, which may quote values.
const MAX_ERROR_BYTES: usize = 400;
const COMPILE_STEPS_PER_BYTE: usize = 2;

static ENVIRONMENT: LazyLock<Arc<Env>> = LazyLock::new(|| {
    let mut environment = Env::stdlib();
    cel::extensions::strings(&mut environment).expect("the extension fits the standard library");
    Arc::new(environment)
});
static ROOT: LazyLock<Context<'static, 'static>> = LazyLock::new(|| {
    let mut context = Context::with_env(ENVIRONMENT.clone());
    functions::add_to(&mut context);
    context
});

/// The tree of values that expressions read. A path begins with a variable, and leads only through folders.
pub trait Source: Send + Sync {
    fn node(&self, path: &[&str]) -> Option<Node>;
    /// Lists the members of a folder.
    fn names(&self, path: &[&str]) -> Vec<String>;
    fn meter(&self) -> &Meter;
}

pub enum Node {
    /// A map whose members are computed when they are read.
    Folder,
    Json(Arc<Value>),
}

pub struct Expression {
    tree: IdedExpr,
    depth: usize,
    /// Steps for visiting each node once.
    steps: usize,
}

impl Expression {
    /// Checks the syntax, the limits, and the names of variables and functions.
    pub fn compile(text: &str, meter: &Meter) -> Result<Expression, String> {
        if text.len() > MAX_EXPRESSION_BYTES {
            return Err(exceeded(MAX_EXPRESSION_BYTES, "bytes"));
        }
        if !meter.charge(COMPILE_STEPS_PER_BYTE * text.len()) {
            return Err(crate::meter::expression_limit());
        }
        let (text, tokens) = contained(0, || prepare(text))?;
        contained(tokens * STACK_BYTES_PER_TOKEN, || rewrite::rewrite(parse(&text)?))
    }

    pub fn evaluate(&self, source: Arc<dyn Source>) -> Result<Value, String> {
        source.meter().limit_expression(|| {
            contained(self.depth * STACK_BYTES_PER_LEVEL, || {
                let mut scope = ROOT.new_inner_scope();
                scope.add_variable_as_val(functions::SOURCE, Box::new(functions::SourceValue(source.clone())));
                let paid = values::pay(source.meter(), self.steps);
                let value = paid.and_then(|()| cel::Value::resolve_val(&self.tree, &scope));
                values::to_json(&*value.map_err(|error| error.to_string())?, 0)
            })
        })
    }
}

/// Counts the tokens, and renames the calls of `has`.
fn prepare(text: &str) -> Result<(String, usize), String> {
    let mut prepared = text.to_owned();
    let mut lexer = Lexer::new(text);
    let mut previous = 0..0;
    let mut count = 0;
    while count <= MAX_EXPRESSION_TOKENS {
        let token = lexer.lex();
        match token.kind {
            TokenKind::TokEnd => return Ok((prepared, count)),
            TokenKind::TokError => return Err(lexer.get_error().map_or("syntax error", |error| &error.message).into()),
            TokenKind::TokWhitespace | TokenKind::TokComment => continue,
            _ => count += 1,
        }
        if text.get(token.start..token.end) == Some("(") && text.get(previous.clone()) == Some("has") {
            prepared.replace_range(previous, HAS);
        }
        previous = token.start..token.end;
    }
    Err(exceeded(MAX_EXPRESSION_TOKENS, "tokens"))
}

fn parse(text: &str) -> Result<IdedExpr, String> {
    PrattParser::new().max_recursion_depth(MAX_EXPRESSION_DEPTH).parse(text).map_err(|failure| {
        if failure.errors.iter().any(|error| error.msg.contains("recursion limit")) {
            return too_deep();
        }
        let first = failure.errors.first();
        first.map_or_else(String::new, |error| format!("line {}, column {}: {}", error.pos.0, error.pos.1, error.msg))
    })
}

/// Runs library code with enough stack, so that no input can end the process or the request's task.
fn contained<T>(stack_bytes: usize, work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    let needed = MIN_STACK_BYTES + stack_bytes;
    let result = stacker::maybe_grow(needed, 2 * needed, || catch_unwind(AssertUnwindSafe(work)));
    result
        .unwrap_or_else(|_| Err("the expression is not supported".into()))
        .map_err(|error| shorten(error, MAX_ERROR_BYTES))
}

fn too_deep() -> String {
    exceeded(MAX_EXPRESSION_DEPTH.into(), "nested levels")
}

fn exceeded(limit: usize, unit: &str) -> String {
    format!("the expression exceeds the limit of {limit} {unit}; move parts of it into views")
}

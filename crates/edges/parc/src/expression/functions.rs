//! The functions that a rewritten expression calls. Their names begin with `@`, so clients cannot call them, and their
//! arguments are always those that [`rewrite`](super::rewrite) gives them.

use std::any::Any;
use std::fmt;
use std::mem::take;
use std::sync::Arc;

use cel::common::ast::operators::{ADD, DIVIDE, MULTIPLY, SUBSTRACT};
use cel::common::types::{CelBool, CelDouble, DYN_TYPE, Type};
use cel::common::value::{CowVal, StaticVal, Val};
use cel::{Context, ExecutionError, FunctionContext};
use regex_lite::RegexBuilder;

use super::rewrite::{call, variable};
use super::values::{as_number, as_text, length, pay, steps_of};
use super::{ROOT, Source, read};
use crate::meter::{BYTES_PER_STEP, VALUE_STEPS};

/// The variable that holds the [`SourceValue`].
pub const SOURCE: &str = "@source";
pub const READ: &str = "@read";
pub const ITEMS: &str = "@items";
pub const SIZE: &str = "@size";
pub const EXISTS: &str = "@exists";
pub const CONTAINS: &str = "@contains";
pub const HAS: &str = "@has";
pub const PAY: &str = "@pay";
pub const PAY_LOOP: &str = "@pay_loop";
pub const CALCULATE: &str = "@calculate";
pub const COSTLY: &str = "@costly";
pub const MATCHES: &str = "@matches";

/// The library's methods whose time or result can be much larger than their arguments.
pub const COSTLY_METHODS: [&str; 5] = ["split", "replace", "join", "indexOf", "lastIndexOf"];
/// Sizes within which a pattern is compiled, in turn. The first that suffices decides the cost of matching.
const PATTERN_BYTES: [usize; 3] = [1 << 10, 8 << 10, 64 << 10];
/// Matching one byte of text costs a step for this many bytes of the compiled pattern.
const PATTERN_BYTES_PER_STEP: usize = 256;

pub type Arguments<'b, 'v> = Vec<CowVal<'b, 'v>>;
pub type Outcome<'b, 'v> = Result<CowVal<'b, 'v>, ExecutionError>;
type OwnFunction = for<'b, 'v> fn(&dyn Source, Arguments<'b, 'v>) -> Outcome<'b, 'v>;
type LibraryFunction = Box<dyn for<'b, 'v> Fn(&mut FunctionContext<'b, 'v>) -> Outcome<'b, 'v> + Send + Sync>;

pub fn add_to(context: &mut Context) {
    let functions: [(&str, OwnFunction); 11] = [
        (READ, read::value),
        (ITEMS, read::items),
        (SIZE, read::size),
        (EXISTS, read::exists),
        (CONTAINS, read::contains),
        (HAS, has),
        (PAY, pay_for_value),
        (PAY_LOOP, pay_for_loop),
        (CALCULATE, calculate),
        (COSTLY, costly_method),
        (MATCHES, matches),
    ];
    for (name, function) in functions {
        let adapter: LibraryFunction = Box::new(move |ctx| {
            let last = ctx.args.pop();
            let source = last.as_ref().and_then(|last| last.downcast_ref::<SourceValue>());
            let source = &*source.ok_or(ExecutionError::MissingArgumentOrTarget)?.0;
            pay(source.meter(), 1)?;
            function(source, take(&mut ctx.args))
        });
        context.add_function(name, adapter).expect("the library has no function with this name");
    }
}

/// Takes a value and a path into it.
fn has<'b, 'v>(_: &dyn Source, arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    fn leads_somewhere(value: &dyn Val, path: &[CowVal]) -> bool {
        let Some((index, rest)) = path.split_first() else { return true };
        let member = value.as_indexer().and_then(|value| value.get(&**index).ok());
        member.is_some_and(|member| leads_somewhere(&*member, rest))
    }
    Ok(CowVal::owned(CelBool::from(leads_somewhere(&*arguments[0], &arguments[1..]))))
}

fn pay_for_value<'b, 'v>(source: &dyn Source, mut arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    pay(source.meter(), steps_of(&*arguments[0]))?;
    Ok(arguments.swap_remove(0))
}

/// Takes a loop's range and the steps of its body, and pays for all rounds at once.
fn pay_for_loop<'b, 'v>(source: &dyn Source, mut arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let steps_per_item = as_number(&*arguments[1]).unwrap_or(1.0) as usize;
    pay(source.meter(), length(&*arguments[0]).saturating_mul(steps_per_item))?;
    Ok(arguments.swap_remove(0))
}

/// Takes an operator and two operands. Unlike standard CEL, it combines a double with any number.
fn calculate<'b, 'v>(_: &dyn Source, arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let operator = as_text(&*arguments[0]).unwrap_or_default();
    let [left, right] = [&*arguments[1], &*arguments[2]];
    let has_double = left.downcast_ref::<CelDouble>().or(right.downcast_ref::<CelDouble>()).is_some();
    if has_double && let (Some(left), Some(right)) = (as_number(left), as_number(right)) {
        return Ok(CowVal::owned(CelDouble::from(match operator {
            ADD => left + right,
            SUBSTRACT => left - right,
            MULTIPLY => left * right,
            DIVIDE => left / right,
            _ => left % right,
        })));
    }
    let result = match operator {
        ADD => left.as_adder().map(|left| left.add(right)),
        SUBSTRACT => left.as_subtractor().map(|left| left.sub(right)),
        MULTIPLY => left.as_multiplier().map(|left| left.mul(right)),
        DIVIDE => left.as_divider().map(|left| left.div(right)),
        _ => left.as_modder().map(|left| left.modulo(right)),
    };
    Ok(CowVal::Owned(result.ok_or_else(|| wrong_types(operator, &arguments[1..]))??.into_owned()))
}

/// Takes the name of one of [`COSTLY_METHODS`], its target and its arguments. Pays, and lets the library do the work.
fn costly_method<'b, 'v>(source: &dyn Source, mut arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let method = arguments.remove(0);
    let method = as_text(&*method).unwrap_or_default();
    let text = |index: usize| arguments.get(index).and_then(|argument| as_text(&**argument)).unwrap_or_default();
    let occurrences = || if text(1).is_empty() { text(0).len() + 1 } else { text(0).matches(text(1)).count() };
    let (count, bytes_each) = match method {
        "split" => (occurrences(), VALUE_STEPS * BYTES_PER_STEP),
        "replace" => (occurrences(), 1 + text(2).len()),
        "join" => (length(&*arguments[0]), text(1).len()),
        _ => (text(0).len(), size_of::<char>() + text(1).len()),
    };
    pay(source.meter(), count.saturating_mul(bytes_each) / BYTES_PER_STEP)?;

    let root: &Context<'_, 'v> = &ROOT;
    let mut scope = root.new_inner_scope();
    let mut operands = Vec::new();
    for (index, argument) in arguments.into_iter().enumerate() {
        let name = format!("operand{index}");
        operands.push(variable(&name));
        scope.add_variable_as_val(name, argument.into_owned());
    }
    let tree = call(method, Some(operands.remove(0)), operands);
    Ok(CowVal::Owned(cel::Value::resolve_val(&tree, &scope)?.into_owned()))
}

fn matches<'b, 'v>(source: &dyn Source, arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let (Some(text), Some(pattern)) = (as_text(&*arguments[0]), as_text(&*arguments[1])) else {
        return Err(wrong_types("matches", &arguments));
    };
    let mut failure = String::new();
    for max_bytes in PATTERN_BYTES {
        pay(source.meter(), VALUE_STEPS * pattern.len() + max_bytes / BYTES_PER_STEP)?;
        match RegexBuilder::new(pattern).size_limit(max_bytes).build() {
            Ok(regex) => {
                // The matcher has a table with a slot for each state and group.
                let table_steps = regex.captures_len() * max_bytes / BYTES_PER_STEP;
                pay(source.meter(), table_steps + text.len().saturating_mul(max_bytes / PATTERN_BYTES_PER_STEP))?;
                return Ok(CowVal::owned(CelBool::from(regex.is_match(text))));
            }
            Err(error) => {
                failure = format!("the pattern is invalid or exceeds the limit of {max_bytes} bytes: {error}")
            }
        }
    }
    Err(ExecutionError::function_error("matches", failure))
}

fn wrong_types(function: &str, arguments: &[CowVal]) -> ExecutionError {
    ExecutionError::no_such_overload(function, arguments.iter().map(|value| value.get_type().name().into()).collect())
}

/// Carries the source through the library to the functions.
#[derive(Clone)]
pub struct SourceValue(pub Arc<dyn Source>);

impl Val for SourceValue {
    fn get_type(&self) -> &Type {
        Self::cel_type()
    }

    fn cel_type() -> &'static Type {
        &DYN_TYPE
    }

    fn clone_as_boxed<'v>(&self) -> Box<dyn Val + 'v> {
        Box::new(self.clone())
    }

    fn as_any(&self) -> Option<&dyn Any> {
        Some(self)
    }
}

impl StaticVal for SourceValue {}

impl fmt::Debug for SourceValue {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        formatter.write_str(SOURCE)
    }
}

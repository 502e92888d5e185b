//! Rewrites a syntax tree so that its evaluation pays for all its work.
//!
//! Invariant: a value is paid for where it enters the tree: as a literal, from the room, from a loop's variable, or
//! from a function that enlarges its arguments. Each value has one consumer, so all other work is bounded by the tree's
//! depth times the steps paid.

use std::mem::take;

use cel::IdedExpr;
use cel::common::ast::operators::{ADD, DIVIDE, IN, INDEX, MODULO, MULTIPLY, SUBSTRACT};
use cel::common::ast::{CallExpr, ComprehensionExpr, EntryExpr, Expr, ListExpr, LiteralValue};

use super::functions::{self, COSTLY_METHODS};
use super::{ENVIRONMENT, Expression, HAS, VARIABLES, too_deep};
use crate::limits::MAX_EXPRESSION_DEPTH;
use crate::meter::BYTES_PER_STEP;

type Rewritten = Result<IdedExpr, String>;

pub fn rewrite(tree: IdedExpr) -> Result<Expression, String> {
    let mut rewriter = Rewriter::default();
    let tree = rewriter.visit(tree)?;
    Ok(Expression { tree, depth: rewriter.max_depth, steps: rewriter.steps })
}

#[derive(Default)]
struct Rewriter {
    /// The variables of the enclosing loops and bindings.
    locals: Vec<String>,
    depth: usize,
    max_depth: usize,
    steps: usize,
}

impl Rewriter {
    fn visit(&mut self, tree: IdedExpr) -> Rewritten {
        self.descend(1)?;
        let rewritten = match tree.expr {
            _ if self.is_room_path(&tree) => self.read(functions::READ, tree, None),
            Expr::Ident(_) | Expr::Select(_) => self.path(tree),
            Expr::Call(ref call) if call.func_name == INDEX => self.path(tree),
            Expr::Call(call) => self.call(call),
            Expr::Comprehension(comprehension) => self.comprehension(comprehension),
            literal => self.literal(literal),
        };
        self.depth -= 1;
        rewritten
    }

    fn descend(&mut self, levels: usize) -> Result<(), String> {
        self.steps += levels;
        self.depth += levels;
        self.max_depth = self.max_depth.max(self.depth);
        if self.depth > MAX_EXPRESSION_DEPTH.into() { Err(too_deep()) } else { Ok(()) }
    }

    fn visit_all(&mut self, trees: Vec<IdedExpr>) -> Result<Vec<IdedExpr>, String> {
        trees.into_iter().map(|tree| self.visit(tree)).collect()
    }

    fn literal(&mut self, mut literal: Expr) -> Rewritten {
        match &mut literal {
            Expr::Literal(LiteralValue::String(text)) => self.steps += text.inner().len() / BYTES_PER_STEP,
            Expr::Literal(LiteralValue::Bytes(bytes)) => self.steps += bytes.inner().len() / BYTES_PER_STEP,
            Expr::Literal(_) => {}
            Expr::List(list) => list.elements = self.visit_all(take(&mut list.elements))?,
            Expr::Map(map) => {
                for entry in &mut map.entries {
                    let EntryExpr::MapEntry(entry) = &mut entry.expr else { return Err("malformed map".into()) };
                    entry.key = self.visit(take(&mut entry.key))?;
                    entry.value = self.visit(take(&mut entry.value))?;
                }
            }
            _ => return Err("there are no message types; write a map as {\"name\": value}".into()),
        }
        Ok(node(literal))
    }

    /// True for a variable of the room, followed by any number of `.name` and `[index]`.
    fn is_room_path(&self, mut tree: &IdedExpr) -> bool {
        loop {
            tree = match &tree.expr {
                Expr::Ident(name) => return VARIABLES.contains(&name.as_str()) && !self.locals.contains(name),
                Expr::Select(select) => &select.operand,
                Expr::Call(call) if call.func_name == INDEX => &call.args[0],
                _ => return false,
            };
        }
    }

    /// Calls `function` with the parts of a path into the room, and with `last`.
    fn read(&mut self, function: &str, path: IdedExpr, last: Option<IdedExpr>) -> Rewritten {
        let (root, indexes) = split_path(path);
        let Expr::Ident(variable) = root.expr else { return Err("malformed path".into()) };
        let arguments = [text(variable)].into_iter().chain(indexes).chain(last).collect();
        Ok(own_call(function, self.visit_all(arguments)?))
    }

    /// Rewrites a path that does not lead into the room.
    fn path(&mut self, path: IdedExpr) -> Rewritten {
        let (root, indexes) = split_path(path);
        let levels = indexes.len();
        self.descend(levels)?;
        let is_local = matches!(&root.expr, Expr::Ident(name) if self.locals.contains(name));
        let root = match &root.expr {
            Expr::Ident(name) if is_local || is_accumulator(&root) || ENVIRONMENT.types().find_type(name).is_some() => {
                root
            }
            Expr::Ident(name) => return Err(format!("unknown variable {name}; use {}", VARIABLES.join(", "))),
            _ => self.visit(root)?,
        };
        let path = self.visit_all(indexes)?.into_iter().fold(root, |path, index| call(INDEX, None, vec![path, index]));
        self.depth -= levels;
        Ok(if is_local { own_call(functions::PAY, vec![path]) } else { path })
    }

    fn call(&mut self, CallExpr { func_name: name, target, args }: CallExpr) -> Rewritten {
        let is_method = target.is_some();
        let mut operands: Vec<_> = target.map(|target| *target).into_iter().chain(args).collect();
        match (name.as_str(), operands.as_mut_slice()) {
            (HAS, [path]) => self.has(take(path)),
            (IN, [item, path]) if self.is_room_path(path) => {
                self.read(functions::CONTAINS, take(path), Some(take(item)))
            }
            ("size", [path]) if self.is_room_path(path) => self.read(functions::SIZE, take(path), None),
            ("bind", [namespace, variable, value, body]) if namespace.expr == Expr::Ident("cel".into()) => {
                self.bind(take(variable), take(value), take(body))
            }
            ("matches", [_, _]) => Ok(own_call(functions::MATCHES, self.visit_all(operands)?)),
            // The library appends to an accumulator in place, if it recognises the addition.
            (ADD | SUBSTRACT | MULTIPLY | DIVIDE | MODULO, [left, _]) if !is_accumulator(left) => {
                operands.insert(0, text(name));
                Ok(own_call(functions::CALCULATE, self.visit_all(operands)?))
            }
            (method, _) if is_method && COSTLY_METHODS.contains(&method) => {
                operands.insert(0, text(name));
                Ok(own_call(functions::COSTLY, self.visit_all(operands)?))
            }
            (name, _) if !is_function(name) => Err(format!("unknown function {name}")),
            (name, _) => {
                let mut operands = self.visit_all(operands)?;
                Ok(call(name, is_method.then(|| operands.remove(0)), operands))
            }
        }
    }

    fn has(&mut self, path: IdedExpr) -> Rewritten {
        if self.is_room_path(&path) {
            return self.read(functions::EXISTS, path, None);
        }
        let (root, mut operands) = split_path(path);
        if operands.is_empty() {
            return Err("has takes a path, such as has(state._shared.phase)".into());
        }
        operands.insert(0, root);
        Ok(own_call(functions::HAS, self.visit_all(operands)?))
    }

    /// Expands `cel.bind` as the standard does: into a loop over nothing, whose accumulator is the variable.
    fn bind(&mut self, variable: IdedExpr, value: IdedExpr, body: IdedExpr) -> Rewritten {
        let Expr::Ident(name) = &variable.expr else { return Err("cel.bind takes a name first".into()) };
        let accu_init = self.visit(value)?;
        self.locals.push(name.clone());
        let result = self.visit(body)?;
        self.locals.pop();
        Ok(node(Expr::Comprehension(Box::new(ComprehensionExpr {
            iter_range: node(Expr::List(ListExpr::default())),
            accu_var: name.clone(),
            accu_init,
            result,
            ..Default::default()
        }))))
    }

    fn comprehension(&mut self, mut comprehension: Box<ComprehensionExpr>) -> Rewritten {
        let range = take(&mut comprehension.iter_range);
        let range =
            if self.is_room_path(&range) { self.read(functions::ITEMS, range, None) } else { self.visit(range) }?;
        let before = self.steps;
        self.steps += comprehension.iter_var.len() / BYTES_PER_STEP;
        self.locals.push(comprehension.iter_var.clone());
        comprehension.loop_step = self.visit(take(&mut comprehension.loop_step))?;
        self.locals.pop();
        let steps_per_item = node(Expr::Literal(LiteralValue::Int(((self.steps - before) as i64).into())));
        comprehension.iter_range = own_call(functions::PAY_LOOP, vec![range, steps_per_item]);
        Ok(node(Expr::Comprehension(comprehension)))
    }
}

/// Splits `a.b[c]` into `a` and the indexes `"b"` and `c`.
fn split_path(mut path: IdedExpr) -> (IdedExpr, Vec<IdedExpr>) {
    let mut indexes = Vec::new();
    loop {
        path = match path.expr {
            Expr::Select(select) => {
                indexes.push(text(select.field));
                *select.operand
            }
            Expr::Call(mut call) if call.func_name == INDEX => {
                indexes.extend(call.args.pop());
                call.args.pop().unwrap_or_default()
            }
            root => return (node(root), indexes.into_iter().rev().collect()),
        };
    }
}

fn is_accumulator(tree: &IdedExpr) -> bool {
    matches!(&tree.expr, Expr::Ident(name) if name.starts_with('@'))
}

fn is_function(name: &str) -> bool {
    let is_operator = name.contains(|letter: char| !letter.is_ascii_alphanumeric() && !"_.".contains(letter));
    // The arguments of `format` do not bound the size of its result.
    is_operator || name != "format" && ENVIRONMENT.function(name).is_some()
}

/// Calls one of [`functions`], which all take the source last.
fn own_call(function: &str, mut arguments: Vec<IdedExpr>) -> IdedExpr {
    arguments.push(variable(functions::SOURCE));
    call(function, None, arguments)
}

pub fn call(function: &str, target: Option<IdedExpr>, args: Vec<IdedExpr>) -> IdedExpr {
    node(Expr::Call(CallExpr { func_name: function.into(), target: target.map(Box::new), args }))
}

pub fn variable(name: &str) -> IdedExpr {
    node(Expr::Ident(name.into()))
}

fn text(text: String) -> IdedExpr {
    node(Expr::Literal(LiteralValue::String(text.into())))
}

fn node(expr: Expr) -> IdedExpr {
    IdedExpr { id: 0, expr }
}

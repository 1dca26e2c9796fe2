//! The syntax tree of an expression, and the limits on its text.

mod lower;
mod names;

use minijinja::Value;
use minijinja::machinery::{self, Token};
use minijinja::syntax::SyntaxConfig;

use crate::NoExpression;
use crate::language::{Operator, catch_panic, describe};

/// Longest text of an expression, in bytes.
pub const LENGTH_MAX: usize = 4 * 1024;
/// How deep brackets may nest. minijinja's parser needs a dozen stack frames for each.
const BRACKETS_MAX: usize = 32;
/// How deep operations may nest; each field of a path and each filter is one. A row of binary operators, as in `a or b or c`, is flat.
const DEPTH_MAX: usize = 128;

/// An expression: a value, and what is done to it from left to right. Long rows of operations therefore need no recursion.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) start: Start,
    pub(crate) steps: Vec<Step>,
}

#[derive(Debug)]
pub(crate) enum Start {
    Name(Value),
    Constant(Value),
    /// `now()`
    Now,
    List(Vec<Node>),
    Tuple(Vec<Node>),
    /// Keys and values, alternating.
    Map(Vec<Node>),
    /// The condition, the value if it holds, and the value otherwise.
    If(Box<[Node; 3]>),
}

#[derive(Debug)]
pub(crate) enum Step {
    /// `.name`, `['name']` or `[0]`
    Field(Value),
    /// A computed subscript.
    Item(Node),
    /// With its operands after the first.
    Operator(Operator, Vec<Node>),
    /// `< b <= c`
    Compare(Vec<(Comparison, Node)>),
    And(Node),
    Or(Node),
    Not,
    Filter(String, Vec<Argument>),
    Test(String, Vec<Argument>),
    Call(Vec<Argument>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    In,
    NotIn,
}

#[derive(Debug)]
pub(crate) struct Argument {
    pub(crate) kind: ArgumentKind,
    pub(crate) value: Node,
}

#[derive(Debug)]
pub(crate) enum ArgumentKind {
    Positional,
    Named(String),
    /// `*list`
    SpreadList,
    /// `**map`
    SpreadMap,
}

impl Node {
    /// Parses an expression, without checking the names in it.
    pub(crate) fn parse(text: &str) -> Result<Self, NoExpression> {
        if text.len() > LENGTH_MAX {
            let length = text.len();
            return Err(NoExpression(format!("it has {length} bytes; at most {LENGTH_MAX} are allowed")));
        }
        let parse = || {
            check_tokens(text)?;
            let tree = machinery::parse_expr(text).map_err(|error| NoExpression(describe(&error)))?;
            lower::node(&tree, 0)
        };
        catch_panic(parse).unwrap_or_else(|| Err(NoExpression("syntax error".to_owned())))
    }

    /// Calls `visit` for this node and each one inside it.
    pub(crate) fn for_each<'a>(&'a self, visit: &mut dyn FnMut(&'a Self)) {
        visit(self);
        let mut descend = |node: &'a Self| node.for_each(visit);
        match &self.start {
            Start::Name(_) | Start::Constant(_) | Start::Now => {}
            Start::List(nodes) | Start::Tuple(nodes) | Start::Map(nodes) => nodes.iter().for_each(&mut descend),
            Start::If(nodes) => nodes.iter().for_each(&mut descend),
        }
        for step in &self.steps {
            match step {
                Step::Field(_) | Step::Not => {}
                Step::Item(node) | Step::And(node) | Step::Or(node) => descend(node),
                Step::Operator(_, nodes) => nodes.iter().for_each(&mut descend),
                Step::Compare(others) => others.iter().for_each(|(_, node)| descend(node)),
                Step::Filter(_, arguments) | Step::Test(_, arguments) | Step::Call(arguments) => {
                    arguments.iter().for_each(|argument| descend(&argument.value));
                }
            }
        }
    }
}

/// Limits what minijinja's parser recurses for: brackets, repeated prefixes as in `not not x`, and `else`.
fn check_tokens(text: &str) -> Result<(), NoExpression> {
    let (mut brackets, mut recursions, mut follows_prefix) = (0_usize, 0, false);
    // The parser reports a token that is invalid.
    for (token, _) in machinery::tokenize(text, true, SyntaxConfig::default()).map_while(Result::ok) {
        let is_prefix = matches!(token, Token::Minus | Token::Ident("not"));
        match token {
            Token::ParenOpen | Token::BracketOpen | Token::BraceOpen => brackets += 1,
            Token::ParenClose | Token::BracketClose | Token::BraceClose => brackets = brackets.saturating_sub(1),
            Token::Ident("else") => recursions += 1,
            Token::VariableEnd => return Err(NoExpression("syntax error: unexpected `}}`".to_owned())),
            _ if is_prefix && follows_prefix => recursions += 1,
            _ => {}
        }
        follows_prefix = is_prefix;
        if brackets > BRACKETS_MAX {
            return Err(NoExpression(format!("syntax error: brackets nest more than {BRACKETS_MAX} levels deep")));
        }
        if recursions > DEPTH_MAX {
            return Err(too_deep());
        }
    }
    Ok(())
}

fn too_deep() -> NoExpression {
    NoExpression(format!("it nests more than {DEPTH_MAX} levels deep; each field, filter and operand is one level"))
}

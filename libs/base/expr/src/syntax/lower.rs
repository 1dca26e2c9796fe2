//! Converts minijinja's syntax tree to [`Node`]s.

use minijinja::Value;
use minijinja::machinery::ast::{BinOp, BinOpKind, CallArg, CompareOpKind, Expr, UnaryOpKind};

use super::{Argument, ArgumentKind, Comparison, DEPTH_MAX, Node, Start, Step, too_deep};
use crate::NoExpression;
use crate::language::Operator;

/// Converts an expression that is inside `depth` operations.
pub(super) fn node(mut expr: &Expr<'_>, mut depth: usize) -> Result<Node, NoExpression> {
    let mut steps = Vec::new();
    loop {
        if depth > DEPTH_MAX {
            return Err(too_deep());
        }
        let Some((operand, step)) = last_step(expr, depth + 1)? else {
            break;
        };
        depth += usize::from(!matches!(expr, Expr::BinOp(_)));
        steps.push(step);
        expr = operand;
    }
    steps.reverse();
    let start = start(expr, depth + 1)?;
    Ok(Node { start, steps })
}

/// Splits an operation into its leftmost operand and what is done to that.
fn last_step<'a, 's>(expr: &'a Expr<'s>, depth: usize) -> Result<Option<(&'a Expr<'s>, Step)>, NoExpression> {
    Ok(Some(match expr {
        Expr::GetAttr(get) => (&get.expr, Step::Field(get.name.into())),
        Expr::GetItem(get) => match &get.subscript_expr {
            Expr::Const(key) => (&get.expr, Step::Field(key.value.clone())),
            key => (&get.expr, Step::Item(node(key, depth)?)),
        },
        Expr::Slice(slice) => {
            let bounds = [&slice.start, &slice.stop, &slice.step].map(Option::as_ref);
            let bounds = bounds.into_iter().map(|bound| optional(bound, Value::from(()), depth));
            (&slice.expr, Step::Operator(Operator::Slice, bounds.collect::<Result<_, _>>()?))
        }
        Expr::UnaryOp(unary) => match unary.op {
            UnaryOpKind::Not => (&unary.expr, Step::Not),
            UnaryOpKind::Neg => (&unary.expr, Step::Operator(Operator::Negate, Vec::new())),
        },
        Expr::BinOp(binary) => (&binary.left, binary_step(binary, node(&binary.right, depth)?)),
        Expr::Compare(compare) => {
            let mut others = Vec::new();
            for other in &compare.ops {
                others.push((comparison(other.op), node(&other.expr, depth)?));
            }
            (&compare.expr, Step::Compare(others))
        }
        Expr::Filter(filter) => (
            filter.expr.as_ref().expect("only a filter block has no operand"),
            Step::Filter(filter.name.to_owned(), arguments(&filter.args, depth)?),
        ),
        Expr::Test(test) => (&test.expr, Step::Test(test.name.to_owned(), arguments(&test.args, depth)?)),
        Expr::Call(call) if matches!(&call.expr, Expr::Var(var) if var.id == "now") => return Ok(None),
        Expr::Call(call) => (&call.expr, Step::Call(arguments(&call.args, depth)?)),
        Expr::Var(_) | Expr::Const(_) | Expr::IfExpr(_) | Expr::List(_) | Expr::Tuple(_) | Expr::Map(_) => {
            return Ok(None);
        }
    }))
}

fn start(expr: &Expr<'_>, depth: usize) -> Result<Start, NoExpression> {
    Ok(match expr {
        Expr::Var(var) => Start::Name(var.id.into()),
        Expr::Const(constant) => Start::Constant(constant.value.clone()),
        Expr::Call(call) if call.args.is_empty() => Start::Now,
        Expr::Call(_) => return Err(NoExpression("now() takes no arguments; it is always in UTC".to_owned())),
        Expr::List(list) => Start::List(nodes(&list.items, depth)?),
        Expr::Tuple(tuple) => Start::Tuple(nodes(&tuple.items, depth)?),
        Expr::Map(map) => {
            let entries = map.keys.iter().zip(&map.values);
            Start::Map(nodes(entries.flat_map(|(key, value)| [key, value]), depth)?)
        }
        Expr::IfExpr(choice) => Start::If(Box::new([
            node(&choice.test_expr, depth)?,
            node(&choice.true_expr, depth)?,
            optional(choice.false_expr.as_ref(), Value::UNDEFINED, depth)?,
        ])),
        _ => unreachable!("`last_step` has taken every other kind"),
    })
}

fn nodes<'a, 's: 'a>(exprs: impl IntoIterator<Item = &'a Expr<'s>>, depth: usize) -> Result<Vec<Node>, NoExpression> {
    exprs.into_iter().map(|expr| node(expr, depth)).collect()
}

fn optional(expr: Option<&Expr<'_>>, default: Value, depth: usize) -> Result<Node, NoExpression> {
    match expr {
        Some(expr) => node(expr, depth),
        None => Ok(Node { start: Start::Constant(default), steps: Vec::new() }),
    }
}

fn arguments(arguments: &[CallArg<'_>], depth: usize) -> Result<Vec<Argument>, NoExpression> {
    let convert = |argument: &CallArg<'_>| {
        let (kind, expr) = match argument {
            CallArg::Pos(expr) => (ArgumentKind::Positional, expr),
            CallArg::Kwarg(name, expr) => (ArgumentKind::Named((*name).to_owned()), expr),
            CallArg::PosSplat(expr) => (ArgumentKind::SpreadList, expr),
            CallArg::KwargSplat(expr) => (ArgumentKind::SpreadMap, expr),
        };
        node(expr, depth).map(|value| Argument { kind, value })
    };
    arguments.iter().map(convert).collect()
}

fn binary_step(binary: &BinOp<'_>, right: Node) -> Step {
    let compare = |comparison, right| Step::Compare(vec![(comparison, right)]);
    let compute = |operator, right| Step::Operator(operator, vec![right]);
    match binary.op {
        BinOpKind::ScAnd => Step::And(right),
        BinOpKind::ScOr => Step::Or(right),
        BinOpKind::Eq => compare(Comparison::Equal, right),
        BinOpKind::Ne => compare(Comparison::NotEqual, right),
        BinOpKind::Lt => compare(Comparison::Less, right),
        BinOpKind::Lte => compare(Comparison::LessOrEqual, right),
        BinOpKind::Gt => compare(Comparison::Greater, right),
        BinOpKind::Gte => compare(Comparison::GreaterOrEqual, right),
        BinOpKind::In => compare(Comparison::In, right),
        BinOpKind::Add => compute(Operator::Add, right),
        BinOpKind::Sub => compute(Operator::Subtract, right),
        BinOpKind::Mul => compute(Operator::Multiply, right),
        BinOpKind::Div => compute(Operator::Divide, right),
        BinOpKind::FloorDiv => compute(Operator::FloorDivide, right),
        BinOpKind::Rem => compute(Operator::Remainder, right),
        BinOpKind::Pow => compute(Operator::Power, right),
        BinOpKind::Concat => compute(Operator::Concatenate, right),
    }
}

fn comparison(kind: CompareOpKind) -> Comparison {
    match kind {
        CompareOpKind::Eq => Comparison::Equal,
        CompareOpKind::Ne => Comparison::NotEqual,
        CompareOpKind::Lt => Comparison::Less,
        CompareOpKind::Lte => Comparison::LessOrEqual,
        CompareOpKind::Gt => Comparison::Greater,
        CompareOpKind::Gte => Comparison::GreaterOrEqual,
        CompareOpKind::In => Comparison::In,
        CompareOpKind::NotIn => Comparison::NotIn,
    }
}

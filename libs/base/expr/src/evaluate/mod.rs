//! Evaluates syntax trees within a budget.

mod budget;
mod compare;
mod encoding;
mod filters;
mod ordering;
mod output;
mod reads;
mod time;
pub(crate) mod value;
mod warnings;

use std::collections::BTreeMap;

use minijinja::tests::is_sameas;
use minijinja::value::{Kwargs, Tuple, ValueKind};
use minijinja::{Error, ErrorKind, State, Value};

use self::budget::{Budget, CALL, VISIT};
use self::value::{Map, check_valid, fields, items, rounded};
use crate::language::{LANGUAGE, Operator, catch_panic, describe, function};
use crate::syntax::{Argument, ArgumentKind, Comparison, Node, Start, Step};
use crate::{Evaluated, NoValue, Read, Values, Warning};

/// Units of the budget for one of minijinja's fuel.
const UNITS_PER_FUEL: u64 = 64;

/// The evaluation of one condition or one template.
pub(crate) struct Evaluator<'a> {
    names: &'a Value,
    budget: Budget,
    /// Holds minijinja's fuel for the current expression. Most conditions never need it.
    state: Option<State<'static, 'static>>,
    warnings: Vec<Warning>,
    /// Units that are left for the search for misspelt fields.
    search_left: usize,
    /// Bytes that a template has inserted so far.
    inserted: usize,
    /// Whether the value of the current expression gets percent-encoded, so that `urlencode` must not do that too.
    is_encoded_later: bool,
    /// `None` unless reads are recorded.
    reads: Option<Vec<Read>>,
}

/// The evaluated arguments of a call. The operand of a filter or test is not among them.
#[derive(Debug, Default)]
struct Arguments {
    positional: Vec<Value>,
    named: BTreeMap<String, Value>,
}

impl Arguments {
    fn values(&self) -> impl Iterator<Item = &Value> {
        self.positional.iter().chain(self.named.values())
    }

    fn expect_none(&self, filter: &str) -> Result<(), NoValue> {
        match self.values().next() {
            Some(_) => Err(invalid(&format!("{filter} takes no arguments"))),
            None => Ok(()),
        }
    }

    /// The form in which minijinja takes them.
    fn after(self, operand: Option<Value>) -> Vec<Value> {
        let named = (!self.named.is_empty()).then(|| Kwargs::from_iter(self.named).into());
        operand.into_iter().chain(self.positional).chain(named).collect()
    }
}

impl<'a> Evaluator<'a> {
    /// Runs `work` with a fresh budget.
    pub(crate) fn run<T>(values: &'a Values, work: impl FnOnce(&mut Self) -> Result<T, NoValue>) -> Evaluated<T> {
        Self::run_within(values, usize::MAX, work)
    }

    /// Like [`run`](Self::run), but it also fails if it takes more than `units`.
    pub(crate) fn run_within<T>(
        values: &'a Values,
        units: usize,
        work: impl FnOnce(&mut Self) -> Result<T, NoValue>,
    ) -> Evaluated<T> {
        let mut evaluator = Self {
            names: &values.0,
            budget: Budget::new(units),
            state: None,
            warnings: Vec::new(),
            search_left: warnings::SEARCH_MAX,
            inserted: 0,
            is_encoded_later: false,
            reads: None,
        };
        let result = work(&mut evaluator);
        let levels = evaluator.state.take().and_then(|state| state.fuel_levels());
        let fuel = usize::try_from(levels.map_or(0, |(fuel, _)| fuel) * UNITS_PER_FUEL).unwrap_or(usize::MAX);
        // minijinja's fuel has a limit of its own, so it can only be added afterwards.
        let used = evaluator.budget.used().saturating_add(fuel);
        Evaluated {
            result: if used > units { Err(budget::exhausted()) } else { result },
            warnings: evaluator.warnings,
            work: used,
        }
    }

    /// Evaluates a whole expression.
    pub(crate) fn expression(&mut self, node: &Node) -> Result<Value, NoValue> {
        if let Some((fuel, _)) = self.state.take().and_then(|state| state.fuel_levels()) {
            // What minijinja did for the previous expression counts for the template.
            self.budget.start_expression();
            self.budget.spend(usize::try_from(fuel * UNITS_PER_FUEL).unwrap_or(usize::MAX))?;
        }
        self.budget.start_expression();
        catch_panic(|| self.node(node)).unwrap_or_else(|| Err(invalid("an argument is out of range")))
    }

    fn state(&mut self) -> &mut State<'static, 'static> {
        self.state.get_or_insert_with(|| LANGUAGE.empty_state())
    }

    fn node(&mut self, node: &Node) -> Result<Value, NoValue> {
        if self.reads.is_some() {
            return self.recorded_node(node);
        }
        let mut value = self.start(&node.start)?;
        for (index, step) in node.steps.iter().enumerate() {
            self.budget.spend(VISIT)?;
            value = self.step(value, step, warnings::is_deliberate(node, index))?;
        }
        Ok(value)
    }

    fn nodes(&mut self, nodes: &[Node]) -> Result<Vec<Value>, NoValue> {
        let mut values = Vec::with_capacity(nodes.len());
        for node in nodes {
            values.push(self.node(node)?);
        }
        Ok(values)
    }

    fn start(&mut self, start: &Start) -> Result<Value, NoValue> {
        match start {
            Start::Name(name) => self.lookup(name),
            Start::Constant(value) => Ok(value.clone()),
            Start::Now => self.now(),
            Start::List(nodes) => self.nodes(nodes).map(Value::from_object),
            Start::Tuple(nodes) => self.nodes(nodes).map(|items| Tuple::from(items).into()),
            Start::Map(nodes) => self.nodes(nodes).and_then(|entries| self.map_literal(&entries)),
            Start::If(nodes) => {
                let [condition, then, otherwise] = &**nodes;
                let first = self.read_count();
                let condition = self.node(condition)?;
                self.forget_reads(first);
                let holds = self.holds(&condition);
                self.node(if holds { then } else { otherwise })
            }
        }
    }

    fn step(&mut self, value: Value, step: &Step, is_deliberate: bool) -> Result<Value, NoValue> {
        match step {
            Step::Field(key) => self.field(&value, key, is_deliberate),
            Step::Item(key) => self.node(key).and_then(|key| self.field(&value, &key, is_deliberate)),
            Step::Operator(operator, others) => {
                let others = self.nodes(others)?;
                if let [other] = others.as_slice()
                    && let Some(result) = self.operate_on_time(*operator, &value, other)?
                {
                    return Ok(result);
                }
                if let ([other], false) = (others.as_slice(), is_deliberate) {
                    self.warn_of_arithmetic(*operator, &value, other);
                }
                self.operate(*operator, value, others)
            }
            Step::Compare(others) => self.compare_all(value, others).map(Value::from),
            Step::And(other) if self.holds(&value) => self.node(other),
            Step::Or(other) if !self.holds(&value) => self.node(other),
            Step::And(_) | Step::Or(_) => Ok(value),
            Step::Not => Ok(Value::from(!self.holds(&value))),
            Step::Filter(name, arguments) => {
                let arguments = self.arguments(arguments)?;
                self.filter(name, &value, arguments)
            }
            Step::Test(name, arguments) => {
                let arguments = self.arguments(arguments)?;
                self.test(name, &value, arguments).map(Value::from)
            }
            Step::Call(arguments) => {
                let arguments = self.arguments(arguments)?;
                self.call(&value, arguments)
            }
        }
    }

    fn lookup(&mut self, name: &Value) -> Result<Value, NoValue> {
        let value = self.item(self.names, name)?;
        if value.is_undefined() {
            return Ok(name.as_str().and_then(function).unwrap_or_default());
        }
        Ok(value)
    }

    /// `value[key]`. A path through a missing value yields a missing value, not an error.
    fn item(&mut self, value: &Value, key: &Value) -> Result<Value, NoValue> {
        check_valid(value)?;
        let key = self.budget.round_all(key)?;
        if key.as_str().is_none() {
            // Finding a character means counting those before it.
            self.budget.read_text(value)?;
        }
        let item = value.get_item(&key).unwrap_or_default();
        check_valid(&item)?;
        Ok(item)
    }

    /// Like [`item`](Self::item), with a warning if the field cannot exist, or is not optional and seems misspelt.
    fn field(&mut self, value: &Value, key: &Value, is_optional: bool) -> Result<Value, NoValue> {
        let field = self.item(value, key)?;
        if field.is_undefined() {
            self.warn_of_property(value, key, is_optional);
            if !is_optional {
                self.warn_of_typo(value, key)?;
            }
        }
        Ok(field)
    }

    fn map_literal(&mut self, entries: &[Value]) -> Result<Value, NoValue> {
        let mut map = Map::new();
        for [key, value] in entries.as_chunks().0 {
            let size = self.budget.measure(key)?;
            // An insertion compares the key with several others.
            self.budget.spend_each(size.units, budget::PRINTING_FACTOR)?;
            map.insert(self.budget.round_all(key)?, value.clone());
        }
        Ok(Value::from_object(map))
    }

    fn operate(&mut self, operator: Operator, first: Value, others: Vec<Value>) -> Result<Value, NoValue> {
        self.budget.spend(2 * CALL)?;
        let mut operands = others;
        operands.insert(0, first);
        for operand in &mut operands {
            if operator == Operator::Concatenate {
                self.budget.print(operand)?;
            } else {
                self.budget.read_text(operand)?;
                self.budget.spend_each(items(operand).map_or(0, <[_]>::len), VISIT)?;
                *operand = rounded(operand);
            }
        }
        self.budget.adopt(operator.apply(operands).map_err(failure)?)
    }

    fn compare_all(&mut self, mut left: Value, others: &[(Comparison, Node)]) -> Result<bool, NoValue> {
        for (comparison, right) in others {
            let right = self.node(right)?;
            if !self.compare(*comparison, &left, &right)? {
                return Ok(false);
            }
            left = right;
        }
        Ok(true)
    }

    fn arguments(&mut self, arguments: &[Argument]) -> Result<Arguments, NoValue> {
        let mut evaluated = Arguments::default();
        for argument in arguments {
            let value = self.node(&argument.value)?;
            match &argument.kind {
                ArgumentKind::Positional => evaluated.positional.push(value),
                ArgumentKind::Named(name) => drop(evaluated.named.insert(name.clone(), value)),
                ArgumentKind::SpreadList => evaluated.positional.extend(self.budget.collect(&value)?),
                ArgumentKind::SpreadMap => self.spread(&value, &mut evaluated.named)?,
            }
        }
        Ok(evaluated)
    }

    fn spread(&mut self, map: &Value, named: &mut BTreeMap<String, Value>) -> Result<(), NoValue> {
        let no_map = || invalid("`**` needs a map whose keys are strings");
        for (name, value) in fields(map).ok_or_else(no_map)? {
            let name = name.as_str().ok_or_else(no_map)?;
            self.budget.spend(2 * CALL + name.len())?;
            named.insert(name.to_owned(), value.clone());
        }
        Ok(())
    }

    fn call(&mut self, callee: &Value, mut arguments: Arguments) -> Result<Value, NoValue> {
        if rounded(callee).kind() != ValueKind::Plain {
            return Err(invalid(
                "only functions such as range can be called; values have filters instead of methods, as in name|upper",
            ));
        }
        self.budget.spend(CALL)?;
        let size = self.budget.measure_all(arguments.values())?;
        if function("debug").is_some_and(|debug| is_sameas(callee, &debug)) {
            self.budget.print_indented(size)?;
        }
        for argument in &mut arguments.positional {
            *argument = rounded(argument);
        }
        let result = callee.call(self.state(), &arguments.after(None));
        self.budget.adopt(result.map_err(failure)?)
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn failure(error: Error) -> NoValue {
    match error.kind() {
        ErrorKind::OutOfFuel => budget::exhausted(),
        _ => NoValue(describe(&error)),
    }
}

fn invalid(detail: &str) -> NoValue {
    NoValue(format!("{}: {detail}", ErrorKind::InvalidOperation))
}

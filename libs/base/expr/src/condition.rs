//! An expression that is true or false.

use crate::evaluate::Evaluator;
use crate::syntax::Node;
use crate::{Evaluated, NoExpression, NoValue, Path, Read, Values};

/// A condition.
#[derive(Debug)]
pub struct Condition(Result<Node, NoExpression>);

impl Condition {
    /// Compiles a new condition that may use `names`. Other names are rejected, because they would always be null. A dotted name
    /// such as `steps.a` limits `steps` to the fields that are listed this way.
    ///
    /// # Errors
    /// [`NoExpression`]
    pub fn new(text: &str, names: &[&str]) -> Result<Self, NoExpression> {
        let node = parse(text)?;
        node.check_names(names)?;
        Ok(Self(Ok(node)))
    }

    /// Loads a condition that was accepted earlier, perhaps under other limits. If it has a [`defect`](Self::defect), each
    /// evaluation fails with that.
    #[must_use]
    pub fn stored(text: &str) -> Self {
        Self(parse(text))
    }

    /// Why a stored condition can never be evaluated.
    #[must_use]
    pub fn defect(&self) -> Option<&NoExpression> {
        self.0.as_ref().err()
    }

    /// The data that it reads, sorted and distinct.
    #[must_use]
    pub fn paths(&self) -> Vec<Path> {
        Path::read_by(&self.0)
    }

    /// The data that [`evaluate`](Self::evaluate) relies on with these values. A bare `a.b` tests for the value, so it may be absent.
    pub fn reads(&self, values: &Values) -> Evaluated<Vec<Read>> {
        Evaluator::run(values, |evaluator| {
            evaluator.record_reads(|evaluator| {
                let value = evaluator.expression(self.0.as_ref()?)?;
                evaluator.excuse_absence(0, &value);
                Ok(())
            })
        })
    }

    /// Whether it holds for these values. It fails on a division by zero, for example, or if it needs too much time or memory.
    pub fn evaluate(&self, values: &Values) -> Evaluated<bool> {
        self.evaluate_within(values, usize::MAX)
    }

    /// Like [`evaluate`](Self::evaluate), but it also fails if it needs more than `units`. Its [`work`](Evaluated::work) is then at
    /// least `units`.
    pub fn evaluate_within(&self, values: &Values, units: usize) -> Evaluated<bool> {
        Evaluator::run_within(values, units, |evaluator| {
            let value = evaluator.expression(self.0.as_ref()?)?;
            Ok(evaluator.holds(&value))
        })
    }

    /// Like [`evaluate`](Self::evaluate), without the warnings.
    ///
    /// # Errors
    /// It cannot be evaluated.
    pub fn check(&self, values: &Values) -> Result<bool, NoValue> {
        self.evaluate(values).result
    }
}

fn parse(text: &str) -> Result<Node, NoExpression> {
    Node::parse(text).map_err(|error| {
        if text.contains("${") { NoExpression(format!("{error}; write a condition without ${{ and }}")) } else { error }
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn conditions_compare_what_is_there() {
        let values =
            json!({ "type": "delivery_failed", "data": { "weight": 7.5, "text": "12", "tags": ["a"], "none": null } });
        for (text, expected) in [
            ("data.weight > 5 and type == 'delivery_failed'", true),
            ("data.weight > 5 and not data.tags", false),
            ("'a' in data.tags or data.weight > 100", true),
            ("data.missing.deeper > -5", false),
            ("data.none < 0", true),
            ("data.text|float > 13", false),
            ("data.missing is not defined and data.text is string and 'a|b is c' != 'it''s'", true),
            ("data.weight / 0 > 1", false),
            ("'x' * 1000000000 == ''", false),
        ] {
            let condition = Condition::new(text, &["type", "data"]).unwrap();
            assert_eq!(condition.check(&Values::new(&values)).unwrap_or(false), expected, "{text}");
        }
        let values = Values::object([("steps", Values::object([("a", Values::new(&json!({ "n": 5 })))]))]);
        for text in ["steps.a.n == 5", "steps|length == 1", "steps['a'].n == 5"] {
            assert!(Condition::new(text, &["steps.a"]).unwrap().check(&values).unwrap(), "{text}");
        }
    }

    #[test]
    fn a_smaller_budget_stops_the_evaluation_early() {
        let (condition, values) = (Condition::stored("range(20000)|list|length > 0"), Values::new(&json!({})));
        let needed = condition.evaluate(&values).work;
        assert_eq!(condition.evaluate_within(&values, needed).result, Ok(true));
        assert!(condition.evaluate_within(&values, needed - 1).result.is_err());
        let stopped = condition.evaluate_within(&values, 1_000);
        assert!(stopped.result.is_err() && (1_000..needed / 10).contains(&stopped.work), "{stopped:?}");
    }

    #[test]
    fn what_is_no_condition_says_why() {
        for (text, why) in [
            ("data.weight >", "end of input"),
            ("data.weight = 5", "unexpected"),
            ("weight > 5", "\"weight\"; expected type, data"),
            ("data.weight|kilos > 5", "kilos"),
            ("data.weight > 5 and data.weight | kilos > 5", "kilos"),
            ("data.weight > 5 and data.weight is not heavy", "heavy"),
            ("now() > 5", "now"),
            ("steps.b.result > 5", "\"steps.b\"; expected type, data, steps.a"),
            ("type in ['a'] and steps['b'].n > steps.c", "\"steps.c\""),
            (&"1 + ".repeat(2_000), "bytes"),
            (&"(".repeat(4_000), "syntax"),
        ] {
            let error = Condition::new(text, &["type", "data", "steps.a"]).unwrap_err().to_string();
            assert!(error.contains(why), "{text:.40}: {error}");
        }
    }
}

//! The flags that `city` and `up` share: files with a declared role, and the rules for flights.

use std::path::PathBuf;

use city_file::{Role, Source};
use serde_json::{Map, Value};

use super::files;

/// Keeps the short help of `up` short.
pub(super) const HEADING: &str = "City";

/// What flags say about a city.
#[derive(Debug, Clone, Default, PartialEq, clap::Args)]
#[group(id = "layers")]
pub struct Layers {
    /// The city's area is the union of this file's polygons, such as districts; repeatable
    #[arg(long, help_heading = HEADING, value_name = "FILE")]
    area: Vec<PathBuf>,

    /// This file's polygons and circles are no-fly zones; repeatable
    #[arg(long, help_heading = HEADING, value_name = "FILE")]
    zones: Vec<PathBuf>,

    /// This file's points are chargers; repeatable
    #[arg(long, help_heading = HEADING, value_name = "FILE")]
    chargers: Vec<PathBuf>,

    /// Drones stay below this height above the ground, so zones that begin there or higher are left out; `none` removes it
    #[arg(long, help_heading = HEADING, alias = "ceiling", value_name = "METRES", value_parser = ceiling)]
    ceiling_m: Option<Ceiling>,

    /// Keep routes inside the area, and alert on a drone outside; `=false` turns it off
    #[arg(long, help_heading = HEADING, value_name = "BOOL", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", hide_possible_values = true)]
    stay_in_area: Option<bool>,
}

impl Layers {
    /// Whether none of the flags is given.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The files of `paths` and of the flags. The other flags come last, so that they override the files.
    pub(super) fn sources(&self, paths: &[PathBuf]) -> anyhow::Result<Vec<Source>> {
        let mut sources = files::read(paths)?;
        for (paths, role) in [(&self.area, Role::Area), (&self.zones, Role::Zone), (&self.chargers, Role::Charger)] {
            sources.extend(files::read_as(paths, role)?);
        }
        let rules =
            [("ceiling_m", self.ceiling_m.map(Ceiling::to_json)), ("stay_in_area", self.stay_in_area.map(Value::from))];
        let rules: Map<_, _> = rules.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect();
        if !rules.is_empty() {
            sources.push(files::of_flags(&rules.into()));
        }
        Ok(sources)
    }
}

/// The value of `--ceiling-m`.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Ceiling {
    Metres(f64),
    Unlimited,
}

impl Ceiling {
    fn to_json(self) -> Value {
        match self {
            Self::Metres(metres) => metres.into(),
            Self::Unlimited => "none".into(),
        }
    }
}

fn ceiling(text: &str) -> Result<Ceiling, &'static str> {
    match text.parse::<f64>() {
        Ok(metres) if metres.is_finite() => Ok(Ceiling::Metres(metres)),
        _ if text == "none" => Ok(Ceiling::Unlimited),
        _ => Err("expected metres above the ground, such as 120, or none"),
    }
}

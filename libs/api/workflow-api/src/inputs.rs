//! The syntax of a document's `inputs`.

use std::collections::BTreeMap;

use api_common::named_enum;
use expr::Json;
use schemars::JsonSchema;
use serde::Deserialize;

/// Most declared inputs, and most properties of one.
pub const INPUTS_MAX: usize = 200;

/// The type of an input, or its full declaration.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Input {
    Type(InputType),
    Declaration(Box<InputDeclaration>),
}

#[derive(Debug, Deserialize, JsonSchema)]
pub struct InputDeclaration {
    /// By default `object` with `properties`, `array` with `items`, and otherwise `any`.
    pub r#type: Option<InputType>,
    /// What the input means, for readers of the document.
    pub description: Option<String>,
    /// The value if the input is missing or null.
    #[serde(default)]
    pub default: Json,
    /// Whether a start without it is rejected. By default true, unless it has a `default`.
    pub required: Option<bool>,
    /// The fields of an object. Expressions can read only these.
    pub properties: Option<BTreeMap<String, Input>>,
    /// The items of an array.
    pub items: Option<Input>,
}

named_enum! {
    /// The JSON type of an input.
    pub enum InputType {
        Any = "any",
        String = "string",
        Number = "number",
        Integer = "integer",
        Boolean = "boolean",
        Array = "array",
        Object = "object",
    }
}

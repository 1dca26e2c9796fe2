"""The OpenAPI documents are valid, and their examples fit their schemas."""

import json
from pathlib import Path
from typing import Any

import pytest
from openapi_schema_validator import OAS31Validator
from openapi_spec_validator import OpenAPIV31SpecValidator

DOCS = Path(__file__).parents[2] / "docs"


@pytest.fixture(params=["openapi", "kv-openapi", "distributor-openapi", "workflow-openapi"])
def document(request: pytest.FixtureRequest) -> Any:
    return json.loads((DOCS / f"{request.param}.json").read_text())


def test_it_follows_the_specification(document: Any) -> None:
    assert [error.message for error in OpenAPIV31SpecValidator(document).iter_errors()] == []


def test_examples_fit_their_schemas(document: Any) -> None:
    examples = [
        (name, example)
        for name, schema in document["components"]["schemas"].items()
        for example in schema.get("examples", [])
    ]
    assert examples
    errors = [
        f"{name}: {error.message}"
        for name, example in examples
        for error in OAS31Validator(document | {"$ref": f"#/components/schemas/{name}"}).iter_errors(example)
    ]
    assert errors == []

"""The stored models are those of the OpenAPI documents."""

import importlib

import pytest
from generated_models import DOCUMENTS, MODELS, generated


@pytest.mark.parametrize("module", DOCUMENTS)
def test_the_models_are_up_to_date(module: str) -> None:
    is_current = (MODELS / f"{module}.py").read_text(encoding="utf-8") == generated(module)
    assert is_current, f"{DOCUMENTS[module]} has changed; run clients/python/generate-models"
    importlib.import_module(f"dronedispatch.models.{module}")

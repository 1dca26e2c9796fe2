"""Generates the package's models from the OpenAPI documents. `generate-models` runs this file to store them."""

import subprocess
import sys
import warnings
from pathlib import Path

from datamodel_code_generator import DataModelType, InputFileType, LiteralType, PythonVersion, generate

ROOT = Path(__file__).resolve().parents[3]
MODELS = ROOT / "clients/python/src/dronedispatch/models"
DOCUMENTS = {
    "distributor": "docs/distributor-openapi.json",
    "gateway": "docs/openapi.json",
    "kv": "docs/kv-openapi.json",
    "workflow": "docs/workflow-openapi.json",
}
RUFF_TIMEOUT_SEC = 60


def generated(module: str) -> str:
    """The source of a module of models, formatted as `scripts/lint` expects it."""
    document = DOCUMENTS[module]
    with warnings.catch_warnings():
        # An unknown format, such as `ip`, becomes `str`, which is what JSON holds.
        warnings.filterwarnings("ignore", "format of .* not understood")
        source = generate(
            ROOT / document,
            input_file_type=InputFileType.OpenAPI,
            output_model_type=DataModelType.TypingTypedDict,
            target_python_version=PythonVersion.PY_311,
            custom_file_header=(
                f"# Generated from {document} by clients/python/generate-models. Do not edit.\n# ruff: noqa: E501"
            ),
            enum_field_as_literal=LiteralType.All,
            strict_nullable=True,
            # Closed dictionaries would need typing_extensions at run time.
            use_closed_typed_dict=False,
            use_field_description=True,
            use_schema_description=True,
            use_single_line_docstring=True,
            formatters=[],
        )
    assert isinstance(source, str), f"{document} yields several modules"
    for action in (["check", "--fix-only"], ["format"]):
        ruff = [sys.executable, "-m", "ruff", *action, "--quiet", "--no-cache"]
        command = [*ruff, "--stdin-filename", str(MODELS / f"{module}.py")]
        source = subprocess.check_output(command, input=source, cwd=ROOT, encoding="utf-8", timeout=RUFF_TIMEOUT_SEC)
    return source


if __name__ == "__main__":
    for name in DOCUMENTS:
        (MODELS / f"{name}.py").write_text(generated(name), encoding="utf-8")

"""The scenarios cover the OpenAPI documents."""

import json
import re
from pathlib import Path

import pytest

HERE = Path(__file__).parent
SERVICES = ["distributor", "workflow"]


@pytest.mark.parametrize("service", SERVICES)
def test_each_documented_success_is_recorded(service: str) -> None:
    transcripts = "".join(file.read_text() for file in (HERE / "expected" / service).iterdir())
    recorded = re.findall(r"(?m)^> (\w+) ([^\s?]+).*\n< (2\d\d)", transcripts)
    paths = json.loads((HERE.parents[1] / "docs" / f"{service}-openapi.json").read_text())["paths"]

    def route_of(path: str) -> str:
        # As in the router, a fixed segment wins over a parameter.
        fitting = (route for route in paths if re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", route), path))
        return min(fitting, key=lambda route: route.count("{"), default=path)

    documented = {
        (method.upper(), route, status)
        for route, operations in paths.items()
        for method, operation in operations.items()
        for status in operation["responses"]
        if status.startswith("2")
    }
    assert documented
    assert documented - {(method, route_of(path), status) for method, path, status in recorded} == set()


@pytest.mark.parametrize("service", SERVICES)
def test_each_expected_file_has_one_scenario(service: str) -> None:
    sources = "".join(file.read_text() for file in HERE.glob(f"test_{service}_*.py"))
    files = [file.stem for file in (HERE / "expected" / service).iterdir()]
    assert sorted(files) == sorted(re.findall(r"(?m)^def test_(\w+)", sources))

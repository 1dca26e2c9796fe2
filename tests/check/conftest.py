import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--runs", type=int, default=0, help="take every design through all its stages, this many times")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    runs = metafunc.config.getoption("runs")
    if "is_thorough" in metafunc.fixturenames:
        metafunc.parametrize("is_thorough", [True] * runs or [False])
